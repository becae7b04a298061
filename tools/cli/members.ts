/** Lists the stores' gateways, for commands that contact every store. */
import { CliError, parseResponse, type Session } from './index.ts'

interface Member {
  readonly store: string
  /** The URL of its gateway. Undefined for an embedded store without a port, unless `--endpoint` lists it. */
  readonly endpoint: string | undefined
}

/** Returns the stores that have joined and not left, sorted by id. They may be unreachable. */
export async function clusterMembers(session: Session): Promise<readonly Member[]> {
  const { document } = await session.getJson<{
    readonly stores: readonly { readonly id: string; readonly address: string; readonly state: string }[]
  }>('/admin/stores')
  // Assume that all gateways use the scheme of the configured one.
  const scheme = session.endpoints[0]?.startsWith('https:') === true ? 'https' : 'http'
  const stores = document.stores.filter(({ state }) => state !== 'gone' && state !== 'registered')
  const given = stores.some(({ address }) => address === '') ? await identifyEndpoints(session) : undefined
  return stores
    .map(({ id, address }) => ({ store: id, endpoint: address === '' ? given?.get(id) : `${scheme}://${address}` }))
    .sort((left, right) => (left.store < right.store ? -1 : 1))
}

/** Maps store ids to the configured endpoints that they serve. */
async function identifyEndpoints(session: Session): Promise<ReadonlyMap<string | null, string>> {
  const endpoints = new Map<string | null, string>()
  for (const endpoint of session.endpoints) {
    try {
      const { body } = await session.clientAt(endpoint).send({ method: 'GET', path: '/health' })
      endpoints.set(parseResponse<{ readonly store: string | null }>(body.toString('utf8')).store, endpoint)
    } catch (error) {
      // The store behind an unavailable endpoint remains without one, which callers report.
      if (!(error instanceof CliError)) throw error
    }
  }
  return endpoints
}
