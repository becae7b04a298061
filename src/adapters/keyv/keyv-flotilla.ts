/**
 * The keyv storage adapter. The two major versions of keyv have conflicting contracts: keyv 5 qualifies keys itself,
 * skips its expiry check if the adapter has `has`, and expects one boolean from `deleteMany`. Keyv 6 passes bare keys,
 * and leaves namespaces to the adapter only if it has those methods. They are therefore added when keyv 6 attaches.
 */
import { LIMITS } from '../../base/index.ts'
import { type Client, checkOptions, invalidArgument, type View } from '../../client/index.ts'
import { isolatedKey, namespacePrefixes } from './key-layout.ts'

export interface KeyvFlotillaOptions {
  /** Prepended to stored keys. Defaults to `keyv/`. */
  readonly prefix?: string
  /** The separator after the namespace in keyv 6. Defaults to `::`; use `:` to share entries with keyv 5. */
  readonly namespaceSeparator?: ':' | '::'
  /** Always stores an entry under the prefix and keyv's own key. Namespaces may then overlap, so `clear` rejects. */
  readonly legacyKeys?: boolean
}

const CONCURRENT_CALLS_MAX = 256

/**
 * A storage adapter for keyv 5 and 6. Each namespace needs its own adapter. The adapter never closes the client.
 * @example
 * const cache = new Keyv({ store: new KeyvFlotilla(db), namespace: 'pages' })
 */
export class KeyvFlotilla {
  readonly opts: KeyvFlotillaOptions
  readonly #entries: View<string>
  readonly #prefix: string
  #namespace: string | undefined
  /** The number of Keyv instances that use this adapter. */
  #attachments = 0
  #version: 5 | 6 = 5
  #attachingVersion: 5 | 6 = 5

  constructor(client: Client, options: KeyvFlotillaOptions = {}) {
    if (typeof client?.text !== 'function') {
      throw invalidArgument(
        'the first argument of KeyvFlotilla must be a client, such as the result of await connect()',
      )
    }
    checkOptions('KeyvFlotilla', options, { prefix: 'string', namespaceSeparator: [':', '::'], legacyKeys: 'boolean' })
    this.opts = { ...options }
    this.#entries = client.text()
    this.#prefix = options.prefix ?? 'keyv/'
  }

  get namespace(): string | undefined {
    return this.#namespace
  }

  /** Set by keyv. Throws INVALID_ARGUMENT if that would change the namespace of another Keyv instance. */
  set namespace(namespace: string | undefined) {
    // Keyv calls `clear` without arguments, so a shared adapter could not tell which namespace to clear.
    if (this.#attachments > 1 && namespace !== this.#namespace) throw sharingError('namespace')
    this.#namespace = namespace
  }

  /** Only keyv 6 reads this, before it inspects the methods. `expires: false` requests relative TTLs. */
  get capabilities(): { readonly expires: false } {
    this.#attachingVersion = 6
    if (this.#attachments === 0) Object.assign(this, this.#version6Methods())
    return { expires: false }
  }

  /** Each Keyv instance calls this once, when it attaches. No events are emitted, because failed calls reject. */
  on(_event: string, _listener: (error: unknown) => void): this {
    const version = this.#attachingVersion
    this.#attachingVersion = 5
    if (this.#attachments > 0 && version !== this.#version) throw sharingError('major version of keyv')
    this.#version = version
    this.#attachments++
    return this
  }

  async get<Value = string>(key: string): Promise<Value | undefined> {
    return (await this.#entries.get(this.#storedKey(key))) as Value | undefined
  }

  /** The TTL is rounded up to seconds. Keyv checks the exact expiry time when it reads. */
  async set(key: string, value: string, ttlMs?: number): Promise<boolean> {
    const ttl = Math.ceil((ttlMs ?? 0) / 1000)
    await this.#entries.put(this.#storedKey(key), value, ttl > 0 && ttl <= LIMITS.ttlSecondsMax ? { ttl } : {})
    return true
  }

  async delete(key: string): Promise<boolean> {
    return await this.#entries.del(this.#storedKey(key))
  }

  /** Deletes the entries of this adapter's namespace. It is not atomic. */
  async clear(): Promise<void> {
    if (this.opts.legacyKeys) {
      throw invalidArgument('clear must not be used with legacyKeys, because namespaces may overlap; use deleteRange')
    }
    for (const prefix of namespacePrefixes(this.#namespace ?? '')) {
      await this.#entries.deleteRange({ prefix: this.#prefix + prefix })
    }
  }

  #storedKey(key: string): string {
    const namespace = this.#namespace ?? ''
    const qualifier = this.#version === 6 && namespace !== '' ? namespace + (this.opts.namespaceSeparator ?? '::') : ''
    return this.#prefix + (this.opts.legacyKeys ? qualifier + key : isolatedKey(namespace, qualifier + key))
  }

  #version6Methods(): object {
    const has = async (key: string): Promise<boolean> => (await this.get(key)) !== undefined
    return {
      has,
      hasMany: (keys: readonly string[]) => mapConcurrently(keys, has),
      getMany: (keys: readonly string[]) => mapConcurrently(keys, (key) => this.get(key)),
      setMany: (entries: readonly { key: string; value: string; ttl?: number }[]) =>
        mapConcurrently(entries, ({ key, value, ttl }) => this.set(key, value, ttl)),
      deleteMany: (keys: readonly string[]) => mapConcurrently(keys, (key) => this.delete(key)),
      iterator: () => this.#scan(),
    }
  }

  async *#scan(): AsyncGenerator<[string, string]> {
    const prefix = this.#storedKey('')
    for await (const { key, value } of this.#entries.scan({ prefix })) yield [key.slice(prefix.length), value]
  }
}

function sharingError(scope: string): Error {
  return invalidArgument(`each ${scope} must have its own adapter: pass new KeyvFlotilla(client) to each Keyv instance`)
}

/** Uses single calls, which the client batches within its size limits. */
async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (let start = 0; start < items.length; start += CONCURRENT_CALLS_MAX) {
    results.push(...(await Promise.all(items.slice(start, start + CONCURRENT_CALLS_MAX).map(call))))
  }
  return results
}
