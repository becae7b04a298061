/** `flotilla rebalance plan|run`. */

import type { Command } from 'commander'
import { sleep } from '../../../src/base/index.ts'
import type { MovementDocument, OperatorDocument } from '../../../src/gateway/documents/index.ts'
import { callAdmin } from '../../cli/admin.ts'
import { CliError, EXIT, formatDetails, formatTable, type Session, write } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { movementRows, progressText } from './movement-text.ts'
import {
  detachOnSignal,
  OPERATOR_COLUMNS,
  type OperatorFlags,
  operatorOptions,
  parseWait,
  throwIfUnsuccessful,
} from './operator-request.ts'

/** Longer than for a single operator, because each poll lists all of them. */
const POLL_MS = 250

interface Activity {
  readonly operators: readonly OperatorDocument[]
  readonly movements?: readonly MovementDocument[]
}

export function addRebalance(parent: Command, registry: Registry): void {
  const rebalance = parent.command('rebalance').description('run all schedulers now')
  const action = (flags: OperatorFlags, command: Command): Promise<void> => {
    const waitMs = parseWait(flags)
    return withSession(registry, command, (session) => run(session, flags.dryRun === true, waitMs))
  }
  rebalance
    .command('plan')
    .description('show the operators that the schedulers would start')
    .addHelpText('after', examples('flotilla rebalance plan'))
    .action((_flags: object, command: Command) => action({ dryRun: true }, command))
  operatorOptions(rebalance.command('run'))
    .description('plan and start operators now')
    .addHelpText(
      'after',
      `${examples('flotilla rebalance run', 'flotilla rebalance run --wait=10m')}\n\n--wait returns once these operators have ended, and flotilla status shows no rebalance that can proceed.\nIt exits with 1 if a move has failed and no other is running.`,
    )
    .action(action)
}

async function run(session: Session, dryRun: boolean, waitMs: number | undefined): Promise<void> {
  const started = await callAdmin(session.client, (admin) => admin.rebalance({ dryRun, wait: 0 }))
  const isAwaited = waitMs !== undefined && !dryRun
  const operators = isAwaited ? await awaitRebalance(session, started.document, waitMs) : started.document
  const outcome = dryRun ? 'no changes needed' : isAwaited ? 'no rebalance is running' : 'no operators were started'
  const idleText = session.format === 'table' && operators.length === 0 ? await describeIdleRound(session, outcome) : ''
  await session.print({
    document: { operators },
    items: operators,
    columns: OPERATOR_COLUMNS,
    table: () => idleText || formatTable(operators, OPERATOR_COLUMNS),
    raw: isAwaited ? JSON.stringify({ operators }) : started.text,
  })
}

/** A round also starts nothing while the remaining moves wait for running operators, a cooldown or a paused scheduler. */
async function describeIdleRound(session: Session, outcome: string): Promise<string> {
  const { movements = [] } = await fetchActivity(session).catch((error: unknown): Activity => {
    // The round has succeeded, so this request must not change the exit code.
    if (!(error instanceof CliError)) throw error
    return { operators: [] }
  })
  if (movements.length === 0) return `${outcome}; see flotilla explain`
  const rows = movements.flatMap((each) => movementRows(`${each.kind} ${each.store ?? ''}`.trim(), each))
  return `no further operators can start now\n\n${formatDetails(rows)}`
}

/**
 * Returns the final states of the started operators. A round starts only as many moves as the limits allow, so this
 * also waits for the rebalance that later rounds continue.
 */
async function awaitRebalance(
  session: Session,
  started: readonly OperatorDocument[],
  waitMs: number,
): Promise<OperatorDocument[]> {
  const { context } = session
  detachOnSignal(session, 'the rebalance', 'flotilla status')
  const untilMs = context.clock.nowMs() + waitMs
  const latest = new Map(started.map((operator) => [operator.id, operator]))
  let shownReplicas: number | undefined
  for (;;) {
    const { operators, movements = [] } = await withRetries(session, () => fetchActivity(session))
    await updateOperators(session, latest, operators)
    const movement = movements.find(({ kind }) => kind === 'rebalance')
    // A paused scheduler starts no further moves.
    const isMoving = movement !== undefined && (movement.running > 0 || movement.obstacle === null)
    // The schedulers retry failed moves indefinitely.
    const failure = isMoving && movement.running === 0 && movement.limit?.code === 'retry' ? movement.limit : undefined
    const isDone =
      (!isMoving || failure !== undefined) && [...latest.values()].every(({ state }) => state !== 'running')
    const leftMs = untilMs - context.clock.nowMs()
    if (isDone || leftMs <= 0) {
      // A failure takes precedence over a timeout.
      for (const limitMs of [undefined, waitMs])
        for (const operator of latest.values()) throwIfUnsuccessful(operator, limitMs, 'flotilla operator ls')
      if (!isMoving) return [...latest.values()]
      if (failure !== undefined) {
        const message = `a move has failed, and the schedulers will retry it: ${failure.message}`
        throw new CliError(EXIT.failed, 'ABORTED', message, ['flotilla operator ls', 'flotilla status'])
      }
      const message = `the rebalance is still running after ${waitMs} ms: ${progressText(movement)}`
      throw new CliError(EXIT.unknownOutcome, 'TIMEOUT', message, ['flotilla status'])
    }
    if (context.stderr.isTTY === true && isMoving && movement.replicasLeft !== shownReplicas) {
      shownReplicas = movement.replicasLeft
      await write(context.stderr, `${progressText(movement)} ...\n`)
    }
    await sleep(context.clock, Math.min(POLL_MS, leftMs))
  }
}

/** The placement driver lists only the most recently finished operators, so a result can be lost between two polls. */
async function updateOperators(
  { context }: Session,
  latest: Map<string | null, OperatorDocument>,
  operators: readonly OperatorDocument[],
): Promise<void> {
  const listed = new Map(operators.map((operator) => [operator.id, operator]))
  for (const [id, { state }] of latest) {
    const operator = listed.get(id)
    if (operator !== undefined) latest.set(id, operator)
    else if (state === 'running') {
      latest.delete(id)
      await write(context.stderr, `warning: operator ${id} has ended, but its result is no longer listed\n`)
    }
  }
}

async function fetchActivity(session: Session): Promise<Activity> {
  return (await session.getJson<Activity>('/admin/operators')).document
}
