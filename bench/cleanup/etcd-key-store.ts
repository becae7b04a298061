/** A `KeyStore` on etcd's JSON gateway, which shares its port with gRPC. */
import { OperatingError } from '../operating-error.ts'
import type { KeyStore } from './key-store.ts'

/** etcd encodes 64-bit integers as strings, and omits default values. */
interface Response {
  readonly kvs?: readonly { readonly key: string; readonly value?: string; readonly mod_revision: string }[]
  readonly succeeded?: boolean
}

/** The lowest key. As a range end, it selects all keys from the start key onwards. */
const ZERO = '\0'

export function etcdKeyStore(url: string, timeoutMs: number): KeyStore {
  const call = async (method: 'range' | 'txn', request: object): Promise<Response> => {
    const address = `${url}/v3/kv/${method}`
    try {
      const signal = AbortSignal.timeout(Math.ceil(timeoutMs))
      const response = await fetch(address, { method: 'POST', body: JSON.stringify(request), signal })
      const body = await response.text()
      if (!response.ok) throw new OperatingError(`status ${response.status}`)
      return JSON.parse(body) as Response
    } catch (error) {
      // `fetch` reports the socket's error as the cause.
      const reason = error instanceof Error && error.cause instanceof Error ? error.cause : error
      throw new OperatingError(`POST ${address} failed: ${reason instanceof Error ? reason.message : String(reason)}`)
    }
  }
  return {
    async list(start, end, limit) {
      const range = { key: base64(start === '' ? ZERO : start), range_end: base64(end ?? ZERO) }
      const { kvs = [] } = await call('range', { ...range, limit, keys_only: true })
      return kvs.map(({ key }) => Buffer.from(key, 'base64').toString('latin1'))
    },
    async get(key) {
      const [entry] = (await call('range', { key: base64(key) })).kvs ?? []
      return entry && { value: Buffer.from(entry.value ?? '', 'base64'), revision: Number(entry.mod_revision) }
    },
    async deleteIfUnchanged(key, revision) {
      const { succeeded } = await call('txn', {
        compare: [{ key: base64(key), target: 'MOD', result: 'EQUAL', mod_revision: String(revision) }],
        success: [{ request_delete_range: { key: base64(key) } }],
      })
      return succeeded === true
    },
    close: async () => {},
  }
}

function base64(key: string): string {
  return Buffer.from(key, 'latin1').toString('base64')
}
