/**
 * Disk faults: no space, and corruption. Corruption is permanent, so it affects at most one store per run, which the
 * cluster must tolerate.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { SeededRandom } from '../../../src/base/index.ts'
import { poll } from '../cluster/poll.ts'
import type { ChaosCluster } from './chaos-cluster.ts'
import type { Fault } from './fault.ts'
import { NO_SMALL_DISK } from './small-disk.ts'

const FULL_MS_MAX = 20_000
const LEFT_BYTES_MAX = 512 * 1024
/** Batch headers, footers and records begin after this many bytes of a segment. */
const SEGMENT_HEADER_BYTES = 64
/** The tail of the newest segment is spared, because corruption there is indistinguishable from a torn write. */
const TAIL_BYTES = 8_192

const full: Fault = {
  name: 'disk-full',
  weight: 2,
  impossible: (chaos) => (chaos.smallDisk === undefined ? NO_SMALL_DISK : undefined),
  async run(chaos, random, mark) {
    const { smallDisk, storeOnSmallDisk } = chaos
    const ids = chaos.reserve(1, random, (id) => id === storeOnSmallDisk)
    const [id] = ids
    if (id === undefined || smallDisk === undefined) return 'not now'
    mark.begins(`the disk of ${id} is full`)
    smallDisk.fill(random.below(LEFT_BYTES_MAX))
    const untilMs = chaos.recorder.nowMs() + FULL_MS_MAX
    while (chaos.cluster.running.includes(id) && chaos.recorder.nowMs() < untilMs) {
      await chaos.writeBulk(random)
      await delay(50)
    }
    if (chaos.cluster.running.includes(id)) {
      chaos.timeline.note(`${id} needed no more room within ${FULL_MS_MAX} ms`)
      await mark.lasts(0, 'disk-full')
      smallDisk.free()
      mark.ends()
    } else {
      const { code, signal } = await chaos.cluster.process(id).exited
      const lastWords = chaos.cluster.process(id).lines.slice(-12).join('\n')
      if (code !== 1 || !/full|space/i.test(lastWords))
        chaos.fail(
          `${id} exited on a full disk with ${signal ?? `code ${code}`}, but must exit with code 1 and report the cause`,
        )
      await mark.lasts(random.between(0, 2_000), 'store-unreachable')
      smallDisk.free()
      mark.ends()
      chaos.cluster.start(id)
    }
    await chaos.waitServing(id)
    chaos.release(ids)
    return 'done'
  },
}

const damage: Fault = {
  name: 'damage',
  weight: 1,
  async run(chaos, random, mark) {
    if (chaos.isDamageDone || chaos.isMoving) return 'not now'
    const ids = chaos.reserve(1, random)
    const [id] = ids
    if (id === undefined) return 'not now'
    chaos.isDamageDone = true
    mark.begins(`kill -9 of ${id} and a flipped bit in its log`)
    await chaos.cluster.kill9(id)
    const where = flipBit(chaos, id, random)
    chaos.timeline.note(where)
    await mark.lasts(0, 'store-unreachable')
    mark.ends()
    chaos.cluster.start(id)
    await learnDamage(chaos, id)
    chaos.release(ids)
    return 'done'
  },
}

/** Flips one bit in a log segment and describes where. */
function flipBit(chaos: ChaosCluster, id: string, random: SeededRandom): string {
  const root = chaos.cluster.directory(id)
  const segments = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.segment'))
    .sort()
    .map((name) => ({ name, bytes: readFileSync(path.join(root, name)) }))
    .map(({ name, bytes }, position, all) => {
      const usedBytes = bytes.findLastIndex((byte) => byte !== 0) + 1
      return { name, bytes, endsAt: position === all.length - 1 ? usedBytes - TAIL_BYTES : usedBytes }
    })
    .filter(({ endsAt }) => endsAt > SEGMENT_HEADER_BYTES)
  const segment = random.pick(segments)
  if (segment === undefined) return `${id} has no log yet that could be damaged`
  const { name, bytes, endsAt } = segment
  const at = random.between(SEGMENT_HEADER_BYTES, endsAt - 1)
  bytes[at] = (bytes[at] ?? 0) ^ (1 << random.below(8))
  writeFileSync(path.join(root, name), bytes)
  return `flipped a bit at byte ${at} of ${name} of ${id} (${endsAt} bytes in use)`
}

/**
 * Records the replicas that the restarted store reports as corrupt. There may be none, if the bit was in garbage. The
 * final checks verify that no acknowledged write was lost and that replicas are equal.
 */
async function learnDamage(chaos: ChaosCluster, id: string): Promise<void> {
  const logged = (event: string) =>
    chaos.cluster.logged(id, event).map((line) => JSON.parse(line) as { group?: number; data: { reason: string } })
  const reasons = await poll(`${id} answers after the damage`, 60_000, () => chaos.reasonsOf(id))
  const reported = reasons.flatMap(({ code, shard = 0 }) => (code === 'corrupt' ? [shard] : []))
  chaos.damaged = { store: id, shards: reported }
  // A log line can arrive after an HTTP response that was sent later.
  const shards = await poll(`the log of ${id} agrees with its corrupt shards [${reported.join()}]`, 10_000, () => {
    const detected = logged('corruption_detected').map(({ group = 0 }) => group)
    // A repair ends the report, and can finish before the restarted store listens.
    const repairs = logged('replica_removed').filter(({ data }) => data.reason === 'it was damaged')
    assert.deepEqual(new Set(detected), new Set([...reported, ...repairs.map(({ group }) => group)]))
    return detected
  })
  if (shards.length > 1) chaos.fail(`one flipped bit damaged the shards ${shards.join(', ')} of ${id}`)
  chaos.timeline.note(
    shards.length === 0 ? `${id} lost nothing` : `${id} stopped its replica of shard ${shards.join()}`,
  )
  await chaos.waitServing(id)
}

export const DISK_FAULTS: readonly Fault[] = [full, damage]
