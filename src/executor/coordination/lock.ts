/** The rules of a lock: a key with a TTL, whose revision is the fencing token. */
import type { Key } from '../../../shard-map/index.ts'
import { assert, LIMITS, utf8Encode } from '../../base/index.ts'
import { decodeLock, encodeLock, type Operation } from '../../protocol/coordination/index.ts'
import type { Draft } from './draft.ts'
import type { Evaluation, Resource } from './resource.ts'

export class LockResource implements Resource {
  readonly range: Resource['range']
  readonly retentionMs = 0
  readonly isDue = false
  readonly #key: Key

  constructor(key: Key) {
    this.range = { start: key, end: `${key}\0` }
    this.#key = key
  }

  begin(draft: Draft): Evaluation {
    const key = this.#key
    return {
      isIncomplete: false,
      fetch: () => draft.fetch([key]),
      apply: async (operation) => apply(draft, key, operation),
      async *grants() {
        const id = storedLock(draft, key)?.id
        if (id !== undefined) yield { id, undo: async () => draft.delete(key) }
      },
      has: async (count) => count === 1 && draft.get(key) === undefined,
      grant({ holder, grant: id, ttl }) {
        draft.put(key, utf8Encode(encodeLock({ holder, id, ttl })), ttl)
        return (revisions) => (revisions.has(key) ? { token: revisions.get(key) } : undefined)
      },
      unavailable: () => (revisions) => ({
        holder: storedLock(draft, key)?.holder?.slice(0, LIMITS.lockHolderCharsMax),
        revision: revisions.get(key) ?? Math.max(0, draft.peek(key)?.revision ?? 0),
      }),
    }
  }
}

function apply(draft: Draft, key: Key, operation: Operation): object {
  assert(operation.name === 'locks/release' || operation.name === 'locks/renew', 'an operation of a lock holder')
  const lock = draft.get(key)?.revision === operation.token ? storedLock(draft, key) : undefined
  if (operation.name === 'locks/release') {
    if (lock !== undefined) draft.delete(key)
    return { released: lock !== undefined }
  }
  const ttl = lock && (operation.ttl ?? lock.ttl)
  if (ttl !== undefined) draft.touch(key, ttl)
  return { held: ttl !== undefined }
}

function storedLock(draft: Draft, key: Key): ReturnType<typeof decodeLock> {
  const found = draft.get(key)
  return found && decodeLock(found.value)
}
