/**
 * Maps keys to the endpoints of their leaders, to imitate a client with a shard map. `endpointOf` is a local lookup on
 * the hot path.
 */
import { lastStartingBy } from '../../src/base/index.ts'
import { OperatingError } from '../operating-error.ts'
import type { HttpEndpoint } from './http-connection.ts'

export interface LeaderDirectory {
  /** Queries the servers. Rejects if none can respond. */
  refresh(): Promise<void>
  /** Index of the endpoint that led `key` at the last refresh; 0 where that is not known. */
  endpointOf(key: string): number
}

const TIMEOUT_MS = 2000

interface Range {
  /** One character per byte, so that it compares with the ASCII keys of a load as bytes would. */
  readonly start: string
  readonly endpoint: number
}

/** Flotilla: `GET /admin/stores` has the addresses, `GET /admin/shards` the ranges and who leads them. */
export class FlotillaLeaders implements LeaderDirectory {
  readonly #endpoints: readonly HttpEndpoint[]
  readonly #headers: Readonly<Record<string, string>>
  #ranges: readonly Range[] = []

  constructor(endpoints: readonly HttpEndpoint[], headers: Readonly<Record<string, string>> = {}) {
    this.#endpoints = endpoints
    this.#headers = headers
  }

  async refresh(): Promise<void> {
    await firstAnswer(this.#endpoints, async (endpoint) => {
      const { stores } = (await this.#ask(endpoint, '/admin/stores')) as StoresResponse
      const ranges: Range[] = []
      for (let path: string | undefined = '/admin/shards?limit=1000'; path !== undefined;) {
        const page = (await this.#ask(endpoint, path)) as ShardsResponse
        for (const shard of page.shards) {
          if (shard.start === undefined) continue
          const address = stores.find(({ id }) => id === shard.leader)?.address
          ranges.push({ start: bytesAsText(shard.start), endpoint: Math.max(0, this.#indexOf(address)) })
        }
        const next: string | undefined = page.next ?? undefined
        path = next === undefined ? undefined : `/admin/shards?limit=1000&cursor=${encodeURIComponent(next)}`
      }
      this.#ranges = ranges.sort((left, right) => (left.start < right.start ? -1 : 1))
    })
  }

  endpointOf(key: string): number {
    return this.#ranges[lastStartingBy(this.#ranges, key)]?.endpoint ?? 0
  }

  #indexOf(address: string | undefined): number {
    return this.#endpoints.findIndex((endpoint) => address === `${endpoint.host}:${endpoint.port}`)
  }

  async #ask(endpoint: HttpEndpoint, path: string): Promise<unknown> {
    const response = await fetch(`http://${endpoint.host}:${endpoint.port}${path}`, {
      headers: this.#headers,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    if (!response.ok) throw new OperatingError(`GET ${path} answered ${response.status}`)
    return response.json()
  }
}

interface StoresResponse {
  readonly stores: readonly { readonly id: string; readonly address: string }[]
}

interface ShardsResponse {
  readonly shards: readonly { readonly start?: string; readonly leader: string | null }[]
  readonly next?: string | null
}

/** etcd has one leader. Each member reports its own id and the leader's. */
export class EtcdLeader implements LeaderDirectory {
  readonly #endpoints: readonly HttpEndpoint[]
  #leader = 0

  constructor(endpoints: readonly HttpEndpoint[]) {
    this.#endpoints = endpoints
  }

  async refresh(): Promise<void> {
    const statuses = await Promise.all(this.#endpoints.map((endpoint) => memberStatus(endpoint)))
    const leader = statuses.findIndex((status) => status !== undefined && status.member === status.leader)
    if (leader === -1) throw new OperatingError('no member of etcd says that it leads')
    this.#leader = leader
  }

  endpointOf(): number {
    return this.#leader
  }
}

async function memberStatus(endpoint: HttpEndpoint): Promise<{ member: string; leader: string } | undefined> {
  try {
    const response = await fetch(`http://${endpoint.host}:${endpoint.port}/v3/maintenance/status`, {
      method: 'POST',
      body: '{}',
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    const { header, leader } = (await response.json()) as { header: { member_id: string }; leader: string }
    return { member: header.member_id, leader }
  } catch {
    // Treat an unreachable member as a follower.
    return undefined
  }
}

/** Bounds come percent-encoded and need not be UTF-8. */
function bytesAsText(bound: string): string {
  return bound.replace(/%([0-9A-Fa-f]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
}

async function firstAnswer(
  endpoints: readonly HttpEndpoint[],
  ask: (endpoint: HttpEndpoint) => Promise<void>,
): Promise<void> {
  let last: unknown
  for (const endpoint of endpoints) {
    try {
      await ask(endpoint)
      return
    } catch (error) {
      // Try the next member.
      last = error
    }
  }
  throw last
}
