/**
 * The admin API of clients that have a router instead of a gateway. It calls the gateway's own routes in this process,
 * so every client returns the same documents. This gateway has no port, and is loaded on first use.
 */

import { onAbort, silentLogger } from '../base/index.ts'
import { problemError, type SendAdmin } from '../client/index.ts'
import type { RouterWithFeatures, startGateway } from '../features/index.ts'
import type { Gateway, GatewayOptions } from '../gateway/index.ts'
import { errorValue, FlotillaError } from '../protocol/index.ts'
import { lazyPart, systemClock, systemRandom, VERSION } from '../system/index.ts'

const loadGateway = /* @__PURE__ */ lazyPart('the admin API', () => import('../features/routes.ts'))

type StartGateway = typeof startGateway
/** Describes the store in this process. */
type LocalStore = Pick<GatewayOptions, 'storeId' | 'network' | 'feeds' | 'events'> & { notReady(): string[] }

export class LocalAdmin {
  readonly #router: RouterWithFeatures
  readonly #store: LocalStore | undefined
  readonly #start: StartGateway | undefined
  #gateway: Promise<Gateway> | undefined

  /** A caller that has already loaded the gateway passes `start`, so that no further file is needed. */
  constructor(router: RouterWithFeatures, store?: LocalStore, start?: StartGateway) {
    this.#start = start
    this.#router = router
    this.#store = store
  }

  readonly send: SendAdmin = async ({ method, path, body, isWrite, limits: { timeoutMs, signal } }) => {
    this.#gateway ??= this.#open().catch((error: unknown) => {
      // The package's files may be missing only while it is being installed again.
      this.#gateway = undefined
      throw error
    })
    const headers = timeoutMs === undefined ? {} : { 'flotilla-timeout-ms': String(Math.ceil(timeoutMs)) }
    // A Request would add a lasting listener to the caller's signal, and raise that signal's listener limit.
    const controller = new AbortController()
    const init = { method, headers, signal: controller.signal, body: body === undefined ? null : JSON.stringify(body) }
    const request = new Request(`http://localhost${path}`, init)
    const unsubscribe = onAbort(signal, () => controller.abort())
    const response = await this.#gateway.then((gateway) => gateway.fetch(request)).finally(unsubscribe)
    if (signal?.aborted === true)
      throw new FlotillaError(
        errorValue('ABORTED', 'the request was aborted', { outcome: isWrite ? 'unknown' : 'none' }),
      )
    if (!response.ok) throw problemError(await response.json())
    return await response.json()
  }

  async close(): Promise<void> {
    // The call that began the load has received its failure.
    const gateway = await this.#gateway?.catch(() => undefined)
    await gateway?.close()
  }

  async #open(): Promise<Gateway> {
    const start = this.#start ?? (await loadGateway()).startGateway
    const store = this.#store
    return await start({
      storeId: 'client',
      ...store,
      hasStore: store !== undefined,
      listen: undefined,
      allowAnonymous: true,
      isInProcess: true,
      router: this.#router,
      version: VERSION,
      readiness: () => {
        const reasons = store?.notReady() ?? []
        return { ready: reasons.length === 0, reasons }
      },
      clock: systemClock,
      random: systemRandom,
      logger: silentLogger,
    })
  }
}
