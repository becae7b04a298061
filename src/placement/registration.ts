import type { MapChange, ShardMap, StoreId, StoreInfo } from '../../shard-map/index.ts'
import type { PlacementCommand, PlacementResult } from '../machine/index.ts'
import type { PlacementOptions } from './options.ts'

/** Registers new stores in the map, and updates their addresses, versions and missing hosts, based on their heartbeats. */

type Propose = (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void

export class Registration {
  readonly #options: Pick<PlacementOptions, 'events' | 'logger'>
  readonly #propose: Propose
  /** Stores with a proposal in progress, which their next heartbeat must not duplicate. */
  readonly #proposed = new Set<StoreId>()

  constructor(options: Pick<PlacementOptions, 'events' | 'logger'>, propose: Propose) {
    this.#options = options
    this.#propose = propose
  }

  get isBusy(): boolean {
    return this.#proposed.size > 0
  }

  /** Proposes a change if one is needed, and only then calls `done`. `isAdmitted` is checked for new stores. */
  register(info: StoreInfo, map: ShardMap, isAdmitted: () => boolean, done: (isApplied: boolean) => void): void {
    const { id, incarnation, address } = info
    const known = map.stores.find((store) => store.id === id)
    if (this.#proposed.has(id)) return
    if (known !== undefined && known.incarnation !== '' && known.incarnation !== incarnation) return
    const isRegistered = known !== undefined && known.incarnation === incarnation
    const change = isRegistered
      ? updateOf(known, info)
      : ({ kind: 'register-store', store: { ...info, state: 'up' } } as const)
    if (change === undefined || (!isRegistered && !isAdmitted())) return
    this.#proposed.add(id)
    this.#propose({ kind: 'change', change }, (result) => {
      this.#proposed.delete(id)
      if (result?.kind === 'applied') {
        const type = isRegistered ? 'store_updated' : 'store_registered'
        this.#options.events.emit({ type, peer: id, data: { address } })
      } else if (result?.kind === 'refused') {
        this.#options.logger.log('warn', `store ${id} could not be registered: ${result.message}`, { store: id })
      }
      done(result?.kind === 'applied')
    })
  }
}

function updateOf(known: StoreInfo, { id, incarnation, address, version, labels }: StoreInfo): MapChange | undefined {
  if (known.address !== address || known.version !== version)
    return { kind: 'update-store', store: id, incarnation, address, version }
  // Without a host, a store would not count as sharing a machine with any other.
  if (known.labels.host === undefined && labels.host !== undefined)
    return { kind: 'label-store', store: id, labels: { host: labels.host } }
  return undefined
}
