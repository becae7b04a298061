/**
 * A timeline with one bar per operator. Expanding a bar shows its steps on their own scale, because a step can be a
 * tiny fraction of the timeline.
 */
import type { Operator, OperatorStep } from '../../api/shapes.ts'
import { link } from '../../app/route.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { timeAxis } from '../charts/time-axis.ts'
import { extentOf, type Span, ticksOf } from '../charts/time-shape.ts'
import { operatorState, timeOfDay, timestampNode } from '../components.ts'
import { visible } from '../kv/keys.ts'
import { durationText, operatorError, operatorSubject, operatorWait, stepMark, stepTime } from './operators.ts'

/** Keeps the axis readable if all operators took only milliseconds. */
const SPAN_MS_MIN = 10_000

/** Spans from the first start to the last end, or to the present if an operator is running. */
export function spanOf(operators: readonly Operator[], nowMs: number): Span {
  const spans = operators.map((operator) => operatorSpan(operator, nowMs))
  const toMs = Math.max(...spans.map((span) => span.toMs))
  const fromMs = Math.min(...spans.map((span) => span.fromMs))
  return { fromMs: Math.min(fromMs, toMs - SPAN_MS_MIN), toMs }
}

function operatorSpan({ createdAt, endedAt }: Operator, nowMs: number): Span {
  const fromMs = Date.parse(createdAt)
  // The browser's clock may be behind the store's.
  return { fromMs, toMs: Math.max(fromMs, endedAt === null ? nowMs : Date.parse(endedAt)) }
}

/** `opened` holds the ids of the expanded operators, and is updated on click. */
export function operatorBars(operators: readonly Operator[], opened: Set<string>, nowMs: number): Child {
  if (operators.length === 0) return h('p.empty', 'No recent operators.')
  const whole = spanOf(operators, nowMs)
  return h(
    'div.timeline',
    h(
      'ul',
      { 'aria-label': 'Operators over time' },
      operators.map((operator) => row(operator, whole, opened, nowMs)),
    ),
    timeAxis(whole),
    h('p.muted.zone', 'UTC'),
  )
}

function row(operator: Operator, whole: Span, opened: Set<string>, nowMs: number): VirtualNode {
  const id = operator.id ?? ''
  const isOpen = opened.has(id)
  const own = operatorSpan(operator, nowMs)
  return h(
    'li',
    { key: id },
    h('span.name', h('a', { href: link('operators', id) }, `${id} ${operator.kind}`), ' ', operatorSubject(operator)),
    h(
      'button.track',
      {
        type: 'button',
        'aria-expanded': String(isOpen),
        'aria-label': `Steps of operator ${id}`,
        title: isOpen ? 'Hide steps' : 'Show steps',
        onclick: () => {
          if (!opened.delete(id)) opened.add(id)
        },
      },
      ticksOf(whole).map(({ atMs, percent }) => h('i.line', { key: atMs, style: { left: `${percent}%` } })),
      bar(operator.state, own, whole),
    ),
    h(
      'span.outcome-words',
      operatorState(operator.state),
      h('span.muted', ` ${durationText(own.toMs - own.fromMs)}`),
      h('span.muted.last', timestampNode(operator.endedAt ?? operator.createdAt, nowMs)),
    ),
    isOpen && h('div.closer', closer(operator, nowMs)),
  )
}

function bar(tone: string, part: Span, whole: Span): VirtualNode {
  const { left, width } = extentOf(part, whole)
  // Give short bars a minimum width, and shift them left if they would overflow.
  return h('i.span', { class: tone, style: { left: `min(${left}%, 100% - 4px)`, width: `max(${width}%, 4px)` } })
}

function closer(operator: Operator, nowMs: number): Child {
  return [
    h(
      'p.muted',
      timeOfDay(operator.createdAt, nowMs),
      operator.endedAt === null ? ' until now: ' : [' to ', timeOfDay(operator.endedAt, nowMs), ': '],
      visible(operator.reason),
    ),
    stepBars(operator, nowMs),
    operatorWait(operator),
    operatorError(operator),
  ]
}

/** Renders an operator's steps relative to its own duration. */
export function stepBars(operator: Operator, nowMs: number): VirtualNode {
  const whole = operatorSpan(operator, nowMs)
  return h(
    'ol.step-bars',
    operator.steps.map((step, position) =>
      h(
        'li',
        { key: position, class: step.state },
        h('span', stepMark(step), ' ', visible(step.what)),
        h('span.track', { 'aria-hidden': 'true' }, stepBar(step, whole)),
        h('span.muted', stepTime(step)),
      ),
    ),
  )
}

function stepBar({ state, startedAt, endedAt }: OperatorStep, whole: Span): Child {
  if (startedAt === undefined) return null
  const fromMs = Date.parse(startedAt)
  return bar(state, { fromMs, toMs: endedAt === undefined ? whole.toMs : Date.parse(endedAt) }, whole)
}
