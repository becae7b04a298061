/** Format decisions while the map may omit a store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_BASELINE, FORMAT_FIRST, silentEvents, silentLogger } from '../../src/base/index.ts'
import {
  encodePlacementCommand,
  type PlacementCommand,
  PlacementMachine,
  raiseFormat,
} from '../../src/machine/index.ts'
import { FormatUpgrade } from '../../src/placement/format-upgrade.ts'
import { bootstrapped } from '../support/builders/map-arbitraries.ts'
import { VirtualClock } from '../support/clocks/virtual-clock.ts'

const NEXT = 12
const BEHIND = { newest: NEXT, isCaughtUp: false, isSettled: false }
const BUSY = { newest: NEXT, isCaughtUp: true, isSettled: false }
const SETTLED = { newest: NEXT, isCaughtUp: true, isSettled: true }

function newDriver({ isBootstrapped = true, inUse = FORMAT_BASELINE } = {}) {
  const machine = new PlacementMachine()
  const { placement, shards, stores } = bootstrapped(3, 3)
  assert.ok(placement)
  if (isBootstrapped)
    machine.apply(encodePlacementCommand({ kind: 'change', change: { kind: 'bootstrap', placement, shards, stores } }))
  machine.apply(encodePlacementCommand(raiseFormat(machine.config, inUse, 0)))
  const proposals: PlacementCommand[] = []
  const options = { clock: new VirtualClock(), logger: silentLogger, events: silentEvents }
  const upgrade = new FormatUpgrade(options, (command) => proposals.push(command))
  return {
    proposals,
    /** Every store reads the next format. Returns the highest mark in the responses. */
    request: (progress: typeof BUSY, marked = FORMAT_BASELINE): number => {
      const formats = { reads: NEXT, marked }
      return Math.max(...stores.map((info) => upgrade.onHeartbeat({ info, formats }, machine, progress, () => {}).mark))
    },
    admitOlderStore: (): boolean => {
      const info = { ...(stores[0] ?? assert.fail()), id: 'older' }
      const formats = { reads: FORMAT_BASELINE, marked: FORMAT_BASELINE }
      upgrade.onHeartbeat({ info, formats }, machine, SETTLED, () => {})
      return upgrade.admits(info.id)
    },
  }
}

test('the driver requests no marks and proposes no format before the bootstrap', () => {
  const { request, proposals } = newDriver({ isBootstrapped: false, inUse: FORMAT_FIRST })
  assert.equal(request(SETTLED), FORMAT_FIRST)
  assert.equal(proposals.length, 0)
})

test('a cluster at the first format adopts the newest in one step', () => {
  const { request, proposals } = newDriver({ inUse: FORMAT_FIRST })
  assert.equal(request(SETTLED), NEXT)
  request(SETTLED, NEXT)
  assert.deepEqual(
    proposals.map((command) => command.kind === 'configure' && command.settings),
    [[['cluster.formats', NEXT]]],
  )
})

test('a new placement leader requests no marks until it has applied the entries of earlier terms', () => {
  const { request } = newDriver()
  assert.equal(request(BEHIND), FORMAT_BASELINE)
  assert.equal(request(BUSY), NEXT)
})

test('no marks are requested while the registration of an older store may commit', () => {
  const { request, admitOlderStore } = newDriver()
  assert.equal(admitOlderStore(), true)
  assert.equal(request(BUSY), FORMAT_BASELINE)
  // The whole log is applied and the store is not in the map, so its registration failed.
  assert.equal(request(SETTLED), NEXT)
  assert.equal(admitOlderStore(), false)
})

test('a format is proposed only when the whole log is applied', () => {
  const { request, proposals } = newDriver()
  request(BUSY, NEXT)
  assert.equal(proposals.length, 0)
  request(SETTLED, NEXT)
  assert.equal(proposals.length, 1)
})
