/**
 * Operators resume after the placement leader is killed in any step of a move, split or merge, and after a broker
 * restart. If the target of a move dies, the operator fails early and rolls back.
 */
import { poll } from '../../cluster/poll.ts'
import { fill } from '../bulk-load.ts'
import type { CheckedLoad } from '../checked-load.ts'
import { quantilesText } from '../latencies.ts'
import { checkedKeys, LOAD, type Scenario } from '../scenario.ts'
import { type OperatorView, type Stage, seconds } from '../stage.ts'

const STEPS = 5
const WAIT_MS = 120_000
/** The 15-second timeout, plus a margin for a busy machine. */
const TARGET_LOST_MS_MAX = 30_000
const FILLED_BYTES = 48 * 1024 * 1024

export const interruptions: Scenario = {
  name: 'interruptions',
  shows: 'operators survive placement leader crashes and a broker restart, and fail if their target dies',
  stage: () => ({ stores: 4, shards: 1, placement: { split: { bytes: '4GiB', opsPerSecond: 1_000_000 } } }),
  async play(stage, { clients }) {
    const load = stage.load(checkedKeys(32), { ...LOAD, clients })
    stage.cluster.start('s4')
    await stage.cluster.waitReady('s4')
    for (const name of ['balance-replicas', 'balance-leaders', 'repair'])
      await stage.admin(`schedulers/${name}/pause`, 'POST', '{"seconds":3600}')
    await fill(stage, FILLED_BYTES)
    load.latencies.take()
    for (let step = 0; step < STEPS; step++) await killDriverIn(stage, step, () => move(stage))
    await killDriverIn(stage, 0, () => change(stage, 'split', '{"policy":"size"}'))
    await killDriverIn(stage, 0, () => change(stage, 'merge', '{}'))
    await stage.operate(`shards/${await firstShard(stage)}/split`, '{"policy":"size"}')
    await killDriverIn(stage, 1, () => change(stage, 'merge', '{}'))
    stage.say(`latency: ${quantilesText(load.latencies.take())}`)
    tellFailures(stage, load, 'eight kills of a driver')
    await restartBroker(stage)
    stage.say(`around the restart of the broker: ${quantilesText(load.latencies.take())}`)
    tellFailures(stage, load, 'the broker outage')
    await killTarget(stage)
    stage.say(`around the loss of a target: ${quantilesText(load.latencies.take())}`)
    tellFailures(stage, load, 'the kill of a target')
  },
}

/** Reports failed operations. Writes in flight during a crash have an unknown outcome, which the client cannot hide. */
function tellFailures(stage: Stage, load: CheckedLoad, around: string): void {
  const reasons = new Map<string, number>()
  for (const failure of load.failures.splice(0)) {
    const reason = failure.replace(/^(\w+) \S+:/, '$1:')
    reasons.set(reason, (reasons.get(reason) ?? 0) + 1)
  }
  const text = [...reasons].map(([reason, count]) => `${count} × ${reason}`).join('; ')
  stage.say(`operations failed around ${around}: ${text === '' ? 'none' : text}`)
}

interface Begun {
  readonly operator: OperatorView
  /** A short description. */
  readonly text: string
}

async function firstShard(stage: Stage): Promise<number> {
  const [first] = (await stage.dataShards()).filter(({ start }) => start === '')
  return first?.id ?? 2
}

async function change(stage: Stage, what: string, body: string): Promise<Begun> {
  const operator = await stage.begin(async () => ({ path: `shards/${await firstShard(stage)}/${what}`, body }))
  return { operator, text: `${what} of shard ${operator.shard}` }
}

/** Moves the data shard from a follower that is not the placement leader to the store without a replica. */
async function move(stage: Stage): Promise<Begun & { readonly to: string }> {
  let from = ''
  let to = ''
  const operator = await stage.begin(async () => {
    const shards = await stage.shards()
    const data = shards.find(({ kind }) => kind === 'data')
    const driver = shards.find(({ kind }) => kind === 'placement')?.leader
    const holders = data?.replicas.map(({ store }) => store) ?? []
    from = holders.find((store) => store !== data?.leader && store !== driver) ?? 's1'
    to = stage.cluster.ids.find((store) => !holders.includes(store)) ?? 's4'
    return { path: `shards/${data?.id}/move`, body: JSON.stringify({ from, to }) }
  })
  return { operator, to, text: `move from ${from} to ${to}` }
}

async function killDriverIn(stage: Stage, step: number, begin: () => Promise<Begun>): Promise<void> {
  const { operator, text } = await begin()
  const shown = await poll(`step ${step}`, WAIT_MS, async () => {
    const now = await stage.admin<OperatorView>(`operators/${operator.id}`)
    return now.state !== 'running' || now.steps.slice(0, step).every(({ state }) => state === 'done') ? now : undefined
  })
  const doing = shown.steps.find(({ state }) => state === 'running')?.what ?? 'no step'
  const driver = (await stage.shards()).find(({ kind }) => kind === 'placement')?.leader ?? 's1'
  const startedMs = performance.now()
  await stage.cluster.kill9(driver)
  await poll('another placement driver', WAIT_MS, async () => {
    const leader = (await stage.shards()).find(({ kind }) => kind === 'placement')?.leader ?? driver
    return leader !== driver
  })
  // It may be one of the two stores that the replica moves between.
  await stage.cluster.restart(driver)
  const ended = await stage.ended(operator.id)
  const tookMs = performance.now() - startedMs
  stage.claim(
    ended.state === 'finished',
    `placement leader ${driver} was killed in "${doing}" (${text}): ${endText(ended)} ${seconds(tookMs)} later`,
  )
  await stage.cluster.leaders()
}

async function restartBroker(stage: Stage): Promise<void> {
  const { operator } = await move(stage)
  await poll('the snapshot is on its way', WAIT_MS, async () => {
    const { steps } = await stage.admin<OperatorView>(`operators/${operator.id}`)
    return steps[0]?.state === 'done'
  })
  const startedMs = performance.now()
  await stage.cluster.broker.kill()
  await stage.cluster.broker.restart()
  const ended = await stage.ended(operator.id)
  stage.claim(
    ended.state === 'finished',
    `the broker was killed and started again in the middle of a move: ${ended.state} ${seconds(performance.now() - startedMs)} later`,
  )
}

/** Kills the target of a move. The operator must wait no longer than a restart would take. */
async function killTarget(stage: Stage): Promise<void> {
  await stage.cluster.leaders()
  const { operator, to } = await move(stage)
  await poll('the learner is there', WAIT_MS, async () => {
    const { steps } = await stage.admin<OperatorView>(`operators/${operator.id}`)
    return steps[0]?.state === 'done'
  })
  const startedMs = performance.now()
  await stage.cluster.kill9(to)
  const ended = await stage.ended(operator.id)
  const tookMs = performance.now() - startedMs
  const isEarly = ended.state === 'failed' && tookMs < TARGET_LOST_MS_MAX
  stage.claim(isEarly, `${to} was to receive a replica and was killed: ${endText(ended)} ${seconds(tookMs)} later`)
  const holders = (await stage.dataShards()).flatMap(({ replicas }) => replicas.map(({ store }) => store))
  stage.claim(!holders.includes(to), `replicas are on ${holders.join(', ')}, none is left on ${to}`)
  await stage.cluster.restart(to)
}

function endText({ state, error }: OperatorView): string {
  return error === null ? state : `${state}, ${error},`
}
