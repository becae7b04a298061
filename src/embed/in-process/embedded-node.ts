/** A node inside an application, on an in-memory transport. */
import { DEFAULTS, type Logger, silentEvents, silentLogger } from '../../base/index.ts'
import { defaultMemoryBytes } from '../../config/index.ts'
import { type EmbeddedTracer, openEmbeddedTracer, withSpans } from '../../diagnostics/index.ts'
import { toMachineTable } from '../../executor/index.ts'
import { NEW_CLUSTER_COMPRESSION, type Node, type NodeOptions, type NodeSettings, openNode } from '../../node/index.ts'
import { PLACEMENT_DEFAULTS } from '../../placement/index.ts'
import { RAFT_SETTINGS_DEFAULT } from '../../store/index.ts'
import { systemClock, systemRandom } from '../../system/index.ts'
import { type MemoryHub, openMemoryTransport } from '../../transport/index.ts'
import { keepAlive, publicStartError } from '../embedding.ts'
import type { InProcessOptions } from './options.ts'

export const CLUSTER_ID = 'embedded'
/** Thresholds that no shard can reach. */
const WITHOUT_SPLITS = {
  ...PLACEMENT_DEFAULTS,
  splitBytes: Number.MAX_SAFE_INTEGER,
  splitOpsPerSecond: Number.MAX_SAFE_INTEGER,
}

export function openTracer(name: string, { tracing }: InProcessOptions): Promise<EmbeddedTracer> {
  return openEmbeddedTracer(name, tracing, { clock: systemClock, random: systemRandom })
}

export function inProcessSettings(
  hub: MemoryHub,
  id: string,
  dir: string | undefined,
  bootstrap: NodeOptions['bootstrap'],
  { engine, compression, cacheBytes, splits, logger = silentLogger }: InProcessOptions,
  cluster?: { readonly beforeConnect: () => Promise<void> },
): NodeSettings {
  return {
    id,
    address: '',
    labels: {},
    dir,
    engine,
    compression,
    // A sole store need not wait for its cluster's default, and then reopen its engine.
    initialCompression: bootstrap.stores.length === 1 ? NEW_CLUSTER_COMPRESSION : undefined,
    sharesMemory: true,
    ...(logger === silentLogger && { warn: (message: string) => process.emitWarning(message, 'FlotillaWarning') }),
    ...DEFAULTS.storage,
    cacheBytes,
    bootstrap,
    ...(splits === false ? { placement: WITHOUT_SPLITS } : {}),
    raft: RAFT_SETTINGS_DEFAULT,
    openTransport: async (incarnation) => {
      await cluster?.beforeConnect()
      return openMemoryTransport(hub, {
        clusterId: CLUSTER_ID,
        address: id,
        incarnation,
        clock: systemClock,
        random: systemRandom,
        logger,
      })
    },
  }
}

export function closeOnFailure(node: Node, logger: Logger): void {
  void node.failed.then(async (error) => {
    logger.log('error', `the store is closing after a fatal error: ${error.message}`)
    node.store.fail(error)
    // A later call of `close` returns the same result.
    await node.close().catch(() => {})
  })
}

export async function openEmbedded(
  hub: MemoryHub,
  id: string,
  dir: string | undefined,
  bootstrap: NodeOptions['bootstrap'],
  options: InProcessOptions,
  traces: EmbeddedTracer,
  cluster?: { readonly beforeConnect: () => Promise<void> },
): Promise<Node> {
  const { logger = silentLogger } = options
  const events = withSpans(options.events?.of(id) ?? silentEvents, traces.tracer, systemClock, systemRandom)
  const release = keepAlive()
  try {
    const node = await openNode({
      ...inProcessSettings(hub, id, dir, bootstrap, options, cluster),
      memoryBytes: defaultMemoryBytes('embedded'),
      clock: systemClock,
      random: systemRandom,
      logger,
      events,
      tracer: traces.tracer,
      machines: toMachineTable(options.machines),
    })
    closeOnFailure(node, logger)
    return {
      ...node,
      close: () =>
        node
          .close()
          .finally(() => traces.close())
          .finally(release),
    }
  } catch (error) {
    release()
    throw publicStartError(error)
  }
}
