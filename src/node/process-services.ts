import type { Logger } from '../base/index.ts'
import { type Broker, BrokerListenError, isListening, startBroker } from '../broker/index.ts'
import { invalidArgument } from '../client/index.ts'
import { authenticatesClients, type Config, embeddedAddress, embeddedCredentials } from '../config/index.ts'
import {
  DiagnosticsRegistry,
  logFormat,
  openProcessEvents,
  type ProcessEvents,
  SwitchedRpcLog,
  Tracing,
} from '../diagnostics/index.ts'
import type { MachineTable } from '../executor/index.ts'
import { createLogger, type EventBus } from '../observe/index.ts'
import { systemClock, systemRandom, VERSION } from '../system/index.ts'
import { findBrokerFailure } from '../transport/index.ts'
import type { NodeSettings } from './node-options.ts'
import { checkThreadPool, keepHeapHeadroom, scheduleAsBatch } from './process-tuning.ts'

/** What an embedding application supplies. A store with a host leaves all process-wide settings unchanged. */
export interface Host {
  readonly logger: Logger | undefined
  readonly events: EventBus | undefined
  readonly machines: MachineTable
  /** Aborts the start. */
  readonly signal?: AbortSignal | undefined
  /** Describes a node without a broker. The configuration then applies only to the gateway and the diagnostics. */
  readonly standalone?: NodeSettings
}

/** Process-wide services that start before the store and stop after it. */
export interface ProcessServices {
  readonly logger: ReturnType<typeof createLogger>
  readonly tracing: Tracing
  readonly processEvents: ProcessEvents
  readonly events: ProcessEvents['bus']
  readonly rpcLog: SwitchedRpcLog
  readonly diagnostics: DiagnosticsRegistry
  /** The embedded broker, if this process runs one. */
  readonly broker: Broker | undefined
}

export async function openProcessServices(config: Config, host?: Host): Promise<ProcessServices> {
  const { store, observability } = config
  const clock = systemClock
  const { level } = observability.log
  const format = logFormat(config)
  const logger = createLogger({ level, format, store: store.id, destination: host?.logger })
  if (host === undefined) {
    scheduleAsBatch(logger)
    keepHeapHeadroom(clock)
    checkThreadPool(logger)
  }
  const tracing = new Tracing(clock, systemRandom, logger)
  await tracing.configure(config)
  const processEvents = openProcessEvents(store.id, level, format, host)
  const events = processEvents.bus
  events.emit({ type: 'node_starting', data: { version: VERSION, pid: process.pid } })
  const broker = await hostBroker(config, logger).catch(async (error: unknown) => {
    await tracing.close()
    await processEvents.close()
    throw error
  })
  if (broker !== undefined) events.emit({ type: 'broker_hosted', data: { url: broker.url } })
  return {
    logger,
    tracing,
    processEvents,
    events,
    rpcLog: new SwitchedRpcLog(clock, events),
    diagnostics: new DiagnosticsRegistry(),
    broker,
  }
}

/** Leaves the event bus open for the final shutdown events. */
export async function closeProcessServices({ rpcLog, tracing, broker, diagnostics }: ProcessServices): Promise<void> {
  await diagnostics.close()
  await rpcLog.close()
  await tracing.close()
  await broker?.stop()
}

/** Starts the embedded broker if `transport.embedded` calls for it. With `auto`, its address must also be free. */
async function hostBroker({ transport, gateway }: Config, logger: Logger): Promise<Broker | undefined> {
  const address = embeddedAddress(transport)
  if (address === undefined) return undefined
  const auth = embeddedCredentials(transport)
  if (auth === undefined && authenticatesClients(gateway)) {
    // Binding the address would show that it is free too, but would let clients connect.
    if (transport.embedded === 'auto' && (await isListening(address.host, address.port))) return undefined
    throw invalidArgument(
      `transport.token must be set, because clients of the embedded broker on port ${address.port} would bypass the gateway's authentication; give every store and native client the same secret`,
    )
  }
  let broker: Broker
  try {
    broker = await startBroker({
      host: address.host,
      port: address.port,
      clock: systemClock,
      logger,
      ...(auth && { auth }),
    })
  } catch (error) {
    // Use the broker that is already listening there.
    const isTaken = error instanceof BrokerListenError && error.code === 'ADDRESS_IN_USE'
    if (transport.embedded === 'auto' && isTaken) return undefined
    throw error
  }
  logger.log('info', `hosting the embedded broker at ${broker.url}`)
  return broker
}

/** Describes why none of these NATS servers accepts a connection, or returns undefined if one does. */
export async function brokerFailure(servers: readonly string[]): Promise<string | undefined> {
  return await findBrokerFailure({ servers, clock: systemClock })
}
