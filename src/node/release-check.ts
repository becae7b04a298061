/** Refuses to open a data directory beside outdated stores, so that its previous release can still run on it. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { sleep } from '../base/index.ts'
import { throwIfAborted } from '../client/index.ts'
import { readGenerations, refuseOutdatedStores, untilConnected } from '../identity/index.ts'
import { FileRecord, LOG_DIRECTORY } from '../storage/index.ts'
import { VERSION } from '../system/index.ts'
import type { NodeOptions, SharedId } from './node-options.ts'
import type { StorageOptions } from './node-storage.ts'

const POLL_MS = 50

/**
 * Does nothing if this release has run on the directory. Otherwise it rejects with IdentityError, or returns `shared`
 * with the probe transport that it has opened. A directory with data waits here for its broker. An empty one has
 * nothing to protect, so without a broker it is checked later, and its gateway can report the wait.
 */
export async function checkReleases(options: NodeOptions & StorageOptions, shared: SharedId): Promise<SharedId> {
  const { id, clock, bootstrap, logger } = options
  const dir = options.engine === 'memory' ? undefined : options.dir
  const hasData = dir !== undefined && existsSync(path.join(dir, LOG_DIRECTORY))
  const record = hasData ? readGenerations(new FileRecord(dir, 'stamps').read()) : undefined
  if (record?.release === VERSION) return shared
  const probeTransport = await shared.openProbeTransport()
  const known = [...bootstrap.stores, ...(record?.stores ?? []).map(({ store }) => store)]
  const check = (): Promise<void> => refuseOutdatedStores(id, known, probeTransport, clock, hasData)
  const opened = { ...shared, openProbeTransport: async () => probeTransport }
  const isBrokerDown = probeTransport.state !== 'open'
  if (isBrokerDown && !hasData) return { ...opened, checkReleases: check }
  try {
    if (isBrokerDown) logger.log('warn', 'waiting for the broker, to check the releases of the other stores')
    while (probeTransport.state !== 'open') {
      throwIfAborted(options.signal)
      await sleep(clock, POLL_MS)
    }
    const isLoneFounder = !options.join && bootstrap.stores.join() === id
    const awaitsReconnects = isBrokerDown || (shared.hostsBroker === true && !hasData && isLoneFounder)
    await untilConnected(clock, probeTransport, awaitsReconnects)
    await check()
    return { ...opened, hostsBroker: shared.hostsBroker === true && !awaitsReconnects }
  } catch (error) {
    await probeTransport.close()
    throw error
  }
}
