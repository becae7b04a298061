/** The placement driver's format decisions while its map may omit a store. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FORMAT_FIRST, FORMAT_TTL, silentEvents, silentLogger } from '../../src/base/index.ts'
import { encodePlacementCommand, type PlacementCommand, PlacementMachine } from '../../src/machine/index.ts'
import { FormatUpgrade } from '../../src/placement/format-upgrade.ts'
import { bootstrapped } from '../shard-map/arbitraries.ts'
import { VirtualClock } from '../transport/clocks.ts'

const BEHIND = { isCaughtUp: false, isSettled: false }
const BUSY = { isCaughtUp: true, isSettled: false }
const SETTLED = { isCaughtUp: true, isSettled: true }

function newDriver() {
  const machine = new PlacementMachine()
  const { placement, shards, stores } = bootstrapped(3, 3)
  assert.ok(placement)
  machine.apply(encodePlacementCommand({ kind: 'change', change: { kind: 'bootstrap', placement, shards, stores } }))
  const proposals: PlacementCommand[] = []
  const options = { clock: new VirtualClock(), logger: silentLogger, events: silentEvents }
  const upgrade = new FormatUpgrade(options, (command) => proposals.push(command))
  return {
    proposals,
    /** Every store requests the TTL format. Returns the highest mark in the responses. */
    request: (progress: typeof BUSY, marked = FORMAT_FIRST): number => {
      const formats = { reads: FORMAT_TTL, marked, wanted: FORMAT_TTL }
      return Math.max(...stores.map((info) => upgrade.onHeartbeat({ info, formats }, machine, progress, () => {}).mark))
    },
    admitOlderStore: (): boolean => {
      const info = { ...(stores[0] ?? assert.fail()), id: 'older' }
      const formats = { reads: FORMAT_FIRST, marked: FORMAT_FIRST, wanted: undefined }
      upgrade.onHeartbeat({ info, formats }, machine, SETTLED, () => {})
      return upgrade.admits(info.id)
    },
  }
}

test('a new placement leader requests no marks until it has applied the entries of earlier terms', () => {
  const { request } = newDriver()
  assert.equal(request(BEHIND), FORMAT_FIRST)
  assert.equal(request(BUSY), FORMAT_TTL)
})

test('no marks are requested while the registration of an older store may commit', () => {
  const { request, admitOlderStore } = newDriver()
  assert.equal(admitOlderStore(), true)
  assert.equal(request(BUSY), FORMAT_FIRST)
  // The whole log is applied and the store is not in the map, so its registration failed.
  assert.equal(request(SETTLED), FORMAT_TTL)
  assert.equal(admitOlderStore(), false)
})

test('a format is proposed only when the whole log is applied', () => {
  const { request, proposals } = newDriver()
  request(BUSY, FORMAT_TTL)
  assert.equal(proposals.length, 0)
  request(SETTLED, FORMAT_TTL)
  assert.equal(proposals.length, 1)
})
