/** A load target that uses the optional npm package `etcd3` with its defaults. It sends one request per call. */
import type { Lane, LaneObserver, Target } from '../load/index.ts'
import { loadPackage } from '../optional-packages.ts'
import { type PromisedStore, PromiseLane } from './promise-lane.ts'

/** The part of the package's interface that a load needs. */
interface Etcd3 {
  put(key: string): { value(value: Buffer): { exec(): Promise<unknown> } }
  get(key: string): { buffer(): Promise<Buffer | null> }
  readonly kv: {
    range(request: {
      key: Buffer
      range_end: Buffer
      limit: number
    }): Promise<{ kvs: { key: Buffer; value: Buffer }[] }>
  }
  close(): void
}

export class Etcd3Target implements Target {
  readonly name = 'etcd3'
  readonly #hosts: readonly string[]
  #client: Etcd3 | undefined

  constructor(hosts: readonly string[]) {
    this.#hosts = hosts
  }

  async open(lanes: number, observer: LaneObserver): Promise<readonly Lane[]> {
    const client: Etcd3 = new (loadPackage('etcd3').Etcd3)({ hosts: this.#hosts })
    this.#client = client
    return Array.from({ length: lanes }, (_, index) => new PromiseLane(index, storeOf(client), observer))
  }

  async close(): Promise<void> {
    this.#client?.close()
    this.#client = undefined
  }
}

function storeOf(client: Etcd3): PromisedStore<Buffer | null> {
  return {
    put: (key, value) => client.put(key).value(value).exec(),
    get: (key) => client.get(key).buffer(),
    async scan(start, end, limit) {
      const { kvs } = await client.kv.range({ key: Buffer.from(start), range_end: Buffer.from(end), limit })
      return kvs.map(({ key, value }) => ({ key: key.toString(), value }))
    },
    valueOf: (found) => found ?? undefined,
    failureOf: (error, isWrite) => ({
      code: error instanceof Error ? error.constructor.name : 'CLIENT_ERROR',
      outcome: isWrite ? 'unknown' : 'none',
    }),
  }
}
