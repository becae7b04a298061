/** Opens a transport on an in-process hub, for the simulator, tests and single-process clusters. */
import { CHANNELS } from '../channels.ts'
import { checkTransportOptions, FrameTransport, type TransportOptions } from '../frame-transport.ts'
import type { Transport } from '../transport.ts'
import type { MemoryHub } from './memory-hub.ts'
import { MemoryWire } from './memory-wire.ts'

/**
 * The transport opens immediately if the hub is up. Throws TransportError `BAD_ID`. Any earlier transport with the same
 * cluster id and address must be closed first.
 */
export function openMemoryTransport(hub: MemoryHub, options: TransportOptions): Transport {
  checkTransportOptions(options)
  const wire = new MemoryWire(hub, options.address)
  return new FrameTransport(
    options,
    CHANNELS.map(() => wire),
  )
}
