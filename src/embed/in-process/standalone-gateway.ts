/**
 * Runs the store of `openStore` with the gateway and diagnostics of `startStore`. The node has the same options as
 * without them, so a directory can be opened either way.
 */
import { silentLogger } from '../../base/index.ts'
import { invalidArgument } from '../../client/index.ts'
import { loadSettings, type StartedWith } from '../../config/index.ts'
import { checkTracingOptions } from '../../diagnostics/index.ts'
import { toMachineTable } from '../../executor/index.ts'
import { type RunningStoreNode, STANDALONE_STORE_ID, startNode } from '../../node/index.ts'
import type { PlacementDefaults } from '../../placement/index.ts'
import { systemClock } from '../../system/index.ts'
import { createMemoryHub } from '../../transport/index.ts'
import { keepAlive, publicStartError } from '../embedding.ts'
import { adminOf, hostedGatewayOf } from '../hosted-services.ts'
import type { StoreSettings } from '../networked/settings.ts'
import { CLUSTER_ID, closeOnFailure, inProcessSettings } from './embedded-node.ts'
import type { StandaloneSettings, StoreWithGateway } from './options.ts'
import { standaloneBootstrap, standaloneClient } from './standalone-store.ts'
import { untilReady } from './until-ready.ts'

export async function openWithGateway(settings: StandaloneSettings): Promise<StoreWithGateway> {
  const { logger = silentLogger, events } = settings
  if (settings.tracing !== undefined) checkTracingOptions(settings.tracing)
  const loaded = loadSettings(toStoreSettings(settings), 'openStore')
  if (!loaded.ok) throw invalidArgument(loaded.errors.join('\n'))
  const machines = toMachineTable(settings.machines)
  const hub = createMemoryHub({ clock: systemClock })
  const standalone = inProcessSettings(hub, STANDALONE_STORE_ID, settings.dir, standaloneBootstrap(settings), settings)
  const { config, sources } = withSplitThresholds(loaded, standalone.placement)
  const release = keepAlive()
  let running: RunningStoreNode | undefined
  try {
    running = await startNode(config, sources, { logger, events, machines, standalone })
    const { node, services, calls, stop } = running
    for (const warning of loaded.warnings) services.logger.log('warn', warning)
    closeOnFailure(node, services.logger)
    await untilReady([node])
    const client = standaloneClient(node, adminOf(running), services.tracing, () => stop().finally(release), calls)
    return Object.assign(client, hostedGatewayOf(running))
  } catch (error) {
    // The cause of the failed start takes precedence over an error during the cleanup.
    await running?.stop().catch(() => {})
    release()
    throw publicStartError(error)
  }
}

/** The thresholds of `splits: false` exceed the bounds of their settings, so they are added after the validation. */
function withSplitThresholds(loaded: StartedWith, placement: PlacementDefaults | undefined): StartedWith {
  if (placement === undefined) return loaded
  const { config, sources } = loaded
  const split = { bytes: placement.splitBytes, opsPerSecond: placement.splitOpsPerSecond }
  return {
    config: { ...config, placement: { ...config.placement, split } },
    sources: new Map(sources).set('placement.split.bytes', 'file').set('placement.split.opsPerSecond', 'file'),
  }
}

/** The configuration of the gateway and the diagnostics, which `flotilla config get` shows. */
function toStoreSettings(settings: StandaloneSettings): StoreSettings {
  const { dir, engine, compression, cacheBytes, gateway, tracing } = settings
  return {
    cluster: { id: CLUSTER_ID, bootstrap: standaloneBootstrap(settings) },
    store: { id: STANDALONE_STORE_ID, dir },
    transport: { embedded: false },
    storage: { engine, compression, cacheBytes },
    observability: { tracing: { otlp: tracing?.otlp, ratio: tracing?.ratio } },
    ...(gateway === undefined ? {} : { gateway }),
  }
}
