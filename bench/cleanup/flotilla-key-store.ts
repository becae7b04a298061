/** A `KeyStore` on Flotilla's client, over HTTP or NATS. */
import type { Client } from '../../src/index.ts'
import { hasCode, type KeyStore } from './key-store.ts'

/** Closing the result closes `client`. */
export function flotillaKeyStore(client: Client, timeoutMs: number): KeyStore {
  const options = { timeout: timeoutMs }
  return {
    async list(start, end, limit) {
      const range = { start: bytesOf(start), ...(end === undefined ? {} : { end: bytesOf(end) }) }
      const keys: string[] = []
      for await (const key of client.keys({ ...range, limit, ...options }))
        keys.push(Buffer.from(key).toString('latin1'))
      return keys
    },
    get: (key) => client.getEntry(bytesOf(key), options),
    async deleteIfUnchanged(key, revision) {
      try {
        return await client.del(bytesOf(key), { ifRevision: revision, ...options })
      } catch (error) {
        if (hasCode(error, 'PRECONDITION_FAILED')) return false
        throw error
      }
    },
    close: () => client.close(),
  }
}

function bytesOf(key: string): Buffer {
  return Buffer.from(key, 'latin1')
}
