/** The entry point for one unreplicated store inside an application. The store's code is loaded on first use. */
import path from 'node:path'
import { type Client, checkOptions } from '../client/index.ts'
import { lazyPart } from '../system/index.ts'
import { copyOptions } from './copy-options.ts'
import {
  copyStoreOptions,
  type OpenStoreOptions,
  SHARDS_MAX,
  STORE_OPTIONS,
  type StoreWithGateway,
  within,
} from './in-process/options.ts'

const loadStore = /* @__PURE__ */ lazyPart('the store', () => import('./in-process/standalone-store.ts'))
const loadStoreWithGateway = /* @__PURE__ */ lazyPart('the store', () => import('./in-process/standalone-gateway.ts'))

/**
 * Opens or creates a store in a dedicated directory. Rejects with STORE_LOCKED if the directory is in use.
 * After a fatal error, such as a disk failure, every call and `close` reject with CLOSED, whose `cause` is that error.
 * LevelDB can instead crash the process, if a sync of its log fails while the store is compacting a range.
 *
 * @example
 * const db = await openStore('./data', { gateway: { listen: '127.0.0.1:8080' } }) // the options can be omitted
 * await db.put('greeting', 'hello')
 * await db.close()
 */
export function openStore(
  dir: string,
  options: OpenStoreOptions & { readonly gateway: object },
): Promise<StoreWithGateway>
/**
 * Opens or creates a store in a dedicated directory. Rejects with STORE_LOCKED if the directory is in use.
 * After a fatal error, such as a disk failure, every call and `close` reject with CLOSED, whose `cause` is that error.
 * LevelDB can instead crash the process, if a sync of its log fails while the store is compacting a range.
 *
 * @example
 * const db = await openStore('./data')
 * await db.put('greeting', 'hello')
 * await db.close()
 */
export function openStore(dir: string, options?: OpenStoreOptions): Promise<Client>
export async function openStore(dir: string, options: OpenStoreOptions = {}): Promise<Client> {
  checkOptions('openStore', { dir }, { dir: 'string' })
  checkOptions('openStore', options, { ...STORE_OPTIONS, gateway: 'object' })
  const shards = within('shards', options.shards ?? 1, SHARDS_MAX)
  const settings = {
    ...copyStoreOptions(options),
    gateway: copyOptions(options.gateway),
    dir: path.resolve(dir),
    shards,
  }
  if (settings.gateway === undefined) {
    const { openStandalone } = await loadStore()
    return await openStandalone(settings)
  }
  const { openWithGateway } = await loadStoreWithGateway()
  return await openWithGateway(settings)
}
