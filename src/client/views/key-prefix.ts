/** Adds a namespace's prefix to keys and ranges, and removes it from results. */
import { LIMITS } from '../../base/index.ts'
import { invalid, invalidArgument, toBytes, toList } from '../arguments.ts'
import { checkObject } from '../options.ts'
import type { Bytes, OwnedBytes, ScanOptions } from '../types.ts'

type Bounds = Pick<ScanOptions, 'prefix' | 'start' | 'end'>

export class KeyPrefix {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }

  join(suffix: Bytes, what: string): Uint8Array {
    const own = toBytes(suffix, what)
    const joined = new Uint8Array(this.bytes.length + own.length)
    joined.set(this.bytes)
    joined.set(own, this.bytes.length)
    return joined
  }

  key(key: Bytes): Uint8Array {
    const joined = this.join(key, 'a key')
    if (key.length === 0) throw invalidArgument('a key must have at least one byte')
    return joined
  }

  keys(keys: readonly Bytes[]): Uint8Array[] {
    return toList(keys, 'keys', Number.POSITIVE_INFINITY).map((key) => this.key(key))
  }

  /** Prefixes the `key` field of each item. */
  items<Item extends { readonly key: Bytes }>(items: readonly Item[], what: string): Item[] {
    return toList(items, what, Number.POSITIVE_INFINITY).map((item) => ({ ...item, key: this.key(item?.key) }))
  }

  /** The range excludes the key that equals the prefix, which would be an empty key in the namespace. */
  range<Options extends Bounds>(options: Options): Options {
    checkObject(options, 'options')
    const { prefix = '', start = '', end } = options
    const joined = this.join(prefix, 'a prefix')
    return {
      ...options,
      // A range delete rejects an empty prefix, which the empty namespace would add.
      ...(joined.length === 0 ? {} : { prefix: joined }),
      start: this.join(start?.length === 0 ? '\0' : start, 'start'),
      ...(end === undefined ? {} : { end: this.join(end, 'end') }),
    }
  }

  readonly strip = <Entry extends { readonly key: OwnedBytes }>(entry: Entry): Entry => ({
    ...entry,
    key: entry.key.slice(this.bytes.length),
  })
}

/** Validates the argument of `namespace`, and copies it because the caller may reuse its buffer. */
export function toNamespace(name: Bytes): Uint8Array {
  const bytes = toBytes(name, 'a namespace')
  if (bytes.length < LIMITS.keyBytesMax) return new Uint8Array(bytes)
  throw invalid('KEY_TOO_LARGE', `a namespace must have fewer than ${LIMITS.keyBytesMax} bytes`)
}
