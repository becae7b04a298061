/** Lists the stores' gateways, for commands that contact every store. */
import type { Session } from './index.ts'

export interface Member {
  readonly store: string
  /** `http://host:port` or `https://host:port`. */
  readonly endpoint: string
}

/** Returns the stores that have joined and not left, sorted by id. They may be unreachable. */
export async function clusterMembers(session: Session): Promise<readonly Member[]> {
  const { document } = await session.getJson<{
    readonly stores: readonly { readonly id: string; readonly address: string; readonly state: string }[]
  }>('/admin/stores')
  // Assume that all gateways use the scheme of the configured one.
  const scheme = session.endpoints[0]?.startsWith('https:') === true ? 'https' : 'http'
  return document.stores
    .filter(({ state }) => state !== 'gone' && state !== 'registered')
    .map(({ id, address }) => ({ store: id, endpoint: `${scheme}://${address}` }))
    .sort((left, right) => (left.store < right.store ? -1 : 1))
}
