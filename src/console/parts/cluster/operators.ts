/** Compact lists of operators and their steps. */
import type { Operator, OperatorStep } from '../../api/shapes.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { operatorState, shardLink, storeLink, timestampNode } from '../components.ts'
import { span } from '../format.ts'
import { visible } from '../kv/keys.ts'
import { movementProgress } from './movements.ts'

/** What becomes of the work of a drain or a decommission when its store returns to service. */
export const MOVES_FINISH = 'Moves that have already started will finish, and none is undone.'

export function operatorList(operators: readonly Operator[], nowMs: number): VirtualNode {
  if (operators.length === 0) return h('p.empty', 'No recent operators.')
  return h(
    'ul.rows.told-below',
    operators.map((operator) =>
      h(
        'li',
        { key: operator.id ?? '' },
        h(
          'span.name',
          h('a', { href: link('operators', operator.id ?? '') }, operator.kind),
          ' ',
          operatorSubject(operator),
        ),
        operatorState(operator),
        h('span.muted.what', visible(operator.error ?? operator.reason)),
        h('span.muted.last', timestampNode(operator.endedAt ?? operator.createdAt, nowMs)),
      ),
    ),
  )
}

export function operatorSubject(operator: Operator): Child {
  if (operator.shard !== undefined && operator.shard > 0) return shardLink(operator.shard)
  return operator.store === undefined ? null : storeLink(operator.store)
}

const MARKS: Readonly<Record<OperatorStep['state'], string>> = { waiting: '○', running: '◐', done: '●', failed: '✕' }

export function stepList(steps: readonly OperatorStep[]): VirtualNode {
  return h(
    'ol.steps',
    steps.map((step, position) =>
      h(
        'li',
        { key: position, class: step.state },
        stepMark(step),
        h('span', visible(step.what)),
        h('span.muted.last', stepTime(step)),
      ),
    ),
  )
}

export function stepMark({ state }: OperatorStep): VirtualNode {
  return h('span.mark', { 'aria-hidden': 'true' }, MARKS[state])
}

export function stepTime(step: OperatorStep): string {
  if (step.startedAt === undefined || step.endedAt === undefined) return step.state === 'waiting' ? '' : step.state
  return durationText(Date.parse(step.endedAt) - Date.parse(step.startedAt))
}

export function durationText(durationMs: number): string {
  return durationMs < 1000 ? `${durationMs} ms` : span(durationMs / 1000)
}

/** Renders a dry-run response, which is one operator or a list. */
export function operatorPreview(response: unknown): Child {
  const operators =
    'operators' in (response as object) ? (response as { operators: Operator[] }).operators : [response as Operator]
  if (operators.length === 0) return h('p.muted', 'No changes are needed.')
  return operators.map((operator) => [
    operators.length > 1 &&
      h('p', operator.kind, ' ', operatorSubject(operator), ' ', h('span.muted', visible(operator.reason))),
    stepList(operator.steps),
    operatorWait(operator),
  ])
}

/** Shows what a running or planned operator has to wait for. */
export function operatorWait({ state, movement, waitsFor }: Operator): Child {
  if (state !== 'running') return undefined
  if (movement !== undefined) return movementProgress(movement)
  return waitsFor !== undefined && h('p', 'Waiting: ', visible(waitsFor))
}

/** Shows why an operator stopped. Cancellation is not styled as an error. */
export function operatorError({ state, error }: Operator): Child {
  return error !== null && h(state === 'cancelled' ? 'p.muted' : 'p.notice.bad', visible(error))
}

export function operatorProgress(operator: Operator): VirtualNode {
  return h(
    'div.progress',
    { role: 'status' },
    h(
      'p',
      h('a', { href: link('operators', operator.id ?? '') }, `Operator ${operator.id}`),
      ' ',
      operatorState(operator),
    ),
    stepList(operator.steps),
    operatorWait(operator),
    operatorError(operator),
  )
}
