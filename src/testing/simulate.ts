/** Runs one simulation from a seed. */
import { planFaults } from './nemesis/fault-plan.ts'
import { playScenario } from './scenario.ts'
import { playWorld } from './sim/play-world.ts'
import { isRelevant, lineText, type TraceLine } from './sim/trace.ts'
import { World } from './sim/world.ts'
import {
  drawWorld,
  withComparisons,
  withDefaultRetention,
  withLeaseReads,
  withShortHistory,
} from './sim/world-settings.ts'
import type { SimulationFailure, SimulationOptions, SimulationResult } from './simulation.ts'

/** Milliseconds of virtual time in one tick: that of Raft's default. */
export const TICK_MS = 50
export const TICKS_DEFAULT = 1200

const TRACE_LINES_MAX = 400
/** How long before the first operation of a counterexample its trace begins, in virtual milliseconds. */
const TRACE_LEAD_MS = 20

/**
 * Runs a simulation. Only one may run per process, because it blocks real timers. Failures of the cluster are reported
 * in the result.
 * @example
 * const result = await simulate({ seed: 7 })
 * if (!result.ok) console.error(result.failure?.message)
 */
export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  const { seed, ticks = TICKS_DEFAULT, onLine } = options
  const plan = planFaults(seed, options.faults)
  const drawn = withLeaseReads(drawWorld(seed, options), plan.families)
  const settings = withShortHistory(withDefaultRetention(withComparisons(drawn)))
  const play = async (live: ((line: TraceLine) => void) | undefined): Promise<World> => {
    const world = new World(settings, plan, live)
    await playWorld(world, () => playScenario(world, { faultMs: ticks * TICK_MS }))
    return world
  }
  const world = await play(onLine === undefined ? undefined : (line) => onLine(lineText(line)))
  const { failure, timeline, recorder } = world
  const { bootstrap, raft } = settings.cluster
  return {
    seed,
    ok: failure === undefined,
    failure,
    trace: failure === undefined ? [] : await relevantTrace(world, failure, play),
    traceHash: timeline.hash.text,
    virtualMs: timeline.nowUs / 1000,
    events: timeline.events,
    operations: recorder.counts,
    operationKinds: Object.fromEntries(recorder.kinds),
    faults: world.counts.toObject(),
    resources: world.highestUse(),
    families: [...plan.families],
    shape: `${bootstrap.stores.length} stores, ${bootstrap.shards} shards, ${settings.clients} clients, ${settings.load.keys.length} keys, ${raft.reads} reads`,
  }
}

/**
 * Returns the trace lines relevant to a failure. The trace is a ring buffer, so a failure that was detected late
 * requires a replay.
 */
async function relevantTrace(
  world: World,
  failure: SimulationFailure,
  play: (live: (line: TraceLine) => void) => Promise<World>,
): Promise<string[]> {
  const { group, keys, fromMs, toMs } = failure
  if (fromMs === undefined) return world.trace.last(TRACE_LINES_MAX, { group, keys }).map(lineText)
  const filter = { group, keys, fromMs: fromMs - TRACE_LEAD_MS, toMs }
  const lines: TraceLine[] = []
  await play((line) => {
    if (isRelevant(line, filter)) lines.push(line)
  })
  return lines.slice(-TRACE_LINES_MAX).map(lineText)
}
