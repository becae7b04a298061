/** A load target that uses Flotilla's client with its defaults, over NATS or HTTP. Results include the client's cost. */
import type { Client } from '../../src/index.ts'
import type { Entry, Lane, LaneObserver, Target, WriteOutcome } from '../load/index.ts'
import { type PromisedStore, PromiseLane } from './promise-lane.ts'

/** The part of the client's interface that a load needs. */
export type LoadClient = Pick<Client, 'put' | 'get' | 'scan' | 'close'>

export interface FlotillaClientOptions {
  readonly url: string
  /** The number of separate clients over which lanes are spread. */
  readonly clients: number
  /** Makes a client; undefined is Flotilla's own `connect`. */
  readonly connect?: (url: string) => Promise<LoadClient>
}

export class FlotillaClientTarget implements Target {
  readonly name: string
  readonly #options: FlotillaClientOptions
  #clients: LoadClient[] = []

  constructor(options: FlotillaClientOptions) {
    this.name = /^https?:/.test(options.url) ? 'flotilla-client' : 'flotilla-native'
    this.#options = options
  }

  async open(lanes: number, observer: LaneObserver): Promise<readonly Lane[]> {
    const connect = this.#options.connect ?? (await loadConnect())
    for (let i = 0; i < this.#options.clients; i++) this.#clients.push(await connect(this.#options.url))
    return Array.from({ length: lanes }, (_, index) => {
      return new PromiseLane(index, storeOf(this.#clients[index % this.#clients.length] as LoadClient), observer)
    })
  }

  async close(): Promise<void> {
    for (const client of this.#clients) await client.close()
    this.#clients = []
  }
}

/** Imported lazily, so that an HTTP benchmark does not load the server. */
async function loadConnect(): Promise<(url: string) => Promise<LoadClient>> {
  const { connect } = await import('../../src/index.ts')
  return connect
}

function storeOf(client: LoadClient): PromisedStore<Uint8Array | undefined> {
  const decoder = new TextDecoder()
  return {
    put: (key, value) => client.put(key, value),
    get: (key) => client.get(key),
    async scan(start, end, limit) {
      const entries: Entry[] = []
      for await (const { key, value } of client.scan({ start, end, limit }))
        entries.push({ key: decoder.decode(key), value })
      return entries
    },
    valueOf: (found) => found,
    failureOf: (error) => ({ code: codeOf(error), outcome: outcomeOf(error) }),
  }
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : 'CLIENT_ERROR'
}

function outcomeOf(error: unknown): WriteOutcome {
  const outcome = error instanceof Error && 'outcome' in error ? error.outcome : undefined
  return outcome === 'none' || outcome === 'applied' ? outcome : 'unknown'
}
