/** Running and recent operators, and the schedulers that start them. */
import { allOperators } from '../api/cluster.ts'
import type { Operator, OperatorStep, Scheduler } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, Place, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { type Action, act } from '../parts/actions/action.ts'
import { timeAxis } from '../parts/charts/time-axis.ts'
import { extentOf, type Span, ticksOf } from '../parts/charts/time-shape.ts'
import {
  durationText,
  MOVES_FINISH,
  operatorError,
  operatorSubject,
  operatorWait,
  stepList,
  stepMark,
  stepTime,
} from '../parts/cluster/operators.ts'
import { SplitResult } from '../parts/cluster/split-result.ts'
import {
  badge,
  button,
  card,
  choices,
  facts,
  heading,
  isUnknown,
  operatorState,
  shown,
  timeOfDay,
  timestampNode,
  unknownItem,
} from '../parts/components.ts'
import { visible } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'
import { scrollIntoSight } from '../parts/scrolling.ts'
import { table } from '../parts/table.ts'

const PAUSE_SECONDS_MAX = 86_400

/** Keeps the axis readable if all operators took only milliseconds. */
const SPAN_MS_MIN = 10_000

type Form = 'bars' | 'table'

export function openOperators(context: Context, route: Route): Page {
  const { client } = context
  const place = new Place(route, context)
  const pager = new Pager(place)
  const form = (): Form => (place.get('as') === 'table' ? 'table' : 'bars')
  const operators = new Loaded(context, 'operators', () => allOperators(client))
  const schedulers = new Loaded(context, 'schedulers', async () => {
    return (await client.json<{ schedulers: readonly Scheduler[] }>('admin/schedulers')).schedulers
  })
  return {
    title: 'Operators',
    refresh: async () => {
      await Promise.all([operators.load(), schedulers.load()])
    },
    render: () => [
      heading(
        'Operators',
        choices<Form>(
          'Shown as',
          [
            { value: 'bars', label: 'Timeline' },
            { value: 'table', label: 'Table' },
          ],
          form(),
          (chosen) => place.set({ as: chosen === 'table' ? chosen : undefined }),
        ),
        button('Rebalance now …', () => act(context, rebalanceAction())),
      ),
      card(
        undefined,
        shown(operators, (all) =>
          form() === 'table'
            ? operatorTable(all, pager, context)
            : [operatorBars(pager.cut(all), place, context.world.nowMs()), pager.controls(all.length)],
        ),
      ),
      card(
        'Schedulers, in priority order',
        shown(schedulers, (all) => schedulerTable(all, context)),
      ),
    ],
  }
}

function operatorTable(operators: readonly Operator[], pager: Pager, context: Context): VirtualNode {
  const nowMs = context.world.nowMs()
  return table<Operator>(
    [
      { name: 'Operator', cell: ({ id }) => h('a', { href: link('operators', id ?? '') }, id) },
      { name: 'Kind', cell: ({ kind }) => kind },
      { name: 'Target', cell: operatorSubject },
      { name: 'State', cell: operatorState },
      { name: 'Steps', cell: ({ steps }) => stepMarks(steps) },
      { name: 'Reason', cell: ({ reason, error }) => visible(error ?? reason) },
      { name: 'Started', cell: ({ createdAt }) => timestampNode(createdAt, nowMs) },
    ],
    operators,
    { label: 'Operators', pager, key: ({ id }) => id ?? '', empty: 'No recent operators.' },
  )
}

function stepMarks(steps: Operator['steps']): VirtualNode {
  const done = steps.filter(({ state }) => state === 'done').length
  return h('span.muted', `${done} of ${steps.length}`)
}

function schedulerTable(schedulers: readonly Scheduler[], context: Context): VirtualNode {
  const nowMs = context.world.nowMs()
  return table<Scheduler>(
    [
      { name: 'Scheduler', cell: ({ name }) => name },
      {
        name: 'State',
        cell: ({ paused, pausedUntil }) =>
          paused
            ? [
                badge('paused', 'warn'),
                pausedUntil !== null && h('span.muted', ' until ', timeOfDay(pausedUntil, nowMs)),
              ]
            : badge('on', 'good'),
      },
      {
        name: 'Last run',
        cell: ({ lastRunAt }) => (lastRunAt === null ? h('span.muted', 'never') : timestampNode(lastRunAt, nowMs)),
      },
      {
        name: '',
        cell: (scheduler) =>
          scheduler.paused
            ? button('Resume …', () => act(context, resumeAction(scheduler)))
            : button('Pause …', () => act(context, pauseAction(scheduler, nowMs))),
      },
    ],
    schedulers,
    { label: 'Schedulers', key: ({ name }) => name },
  )
}

export function openOperator(context: Context, route: Route): Page {
  const operator = new Loaded(
    context,
    `operator ${route.item}`,
    () => context.client.json<Operator>(`admin/operators/${encodeURIComponent(route.item)}`),
    () => context.responses.find<Operator>('operators', ({ id }) => id === route.item),
  )
  const split = new SplitResult(context.client)
  return {
    title: `Operator ${route.item}`,
    refresh: async () => {
      await operator.load()
      if (operator.value !== undefined) await split.load(operator.value)
    },
    render: () =>
      isUnknown(operator)
        ? unknownItem(
            `Operator ${visible(route.item)}`,
            shown(operator, () => null),
            'operators',
          )
        : [
            heading(
              `Operator ${visible(route.item)}`,
              operator.value?.state === 'running' &&
                operator.value.endsAs === undefined &&
                button('Cancel …', () => operator.value !== undefined && act(context, cancelAction(operator.value))),
            ),
            shown(operator, (found) => operatorCards(found, split, context)),
          ],
  }
}

function operatorCards(operator: Operator, split: SplitResult, context: Context): Child {
  const nowMs = context.world.nowMs()
  return [
    card(
      undefined,
      facts(
        ['Kind', operator.kind],
        ['Target', operatorSubject(operator)],
        ['State', operatorState(operator)],
        ['Reason', visible(operator.reason)],
        ['Started', timestampNode(operator.createdAt, nowMs)],
        ['Ended', operator.endedAt === null ? 'not yet' : timestampNode(operator.endedAt, nowMs)],
      ),
      operatorError(operator),
      split.render(operator),
    ),
    card('Steps', stepBars(operator, nowMs), operatorWait(operator)),
  ]
}

function rebalanceAction(): Action {
  return {
    title: 'Rebalance now',
    about: 'Runs all schedulers immediately.',
    verb: 'Start operators',
    plan: () => ({ method: 'POST', path: 'admin/rebalance', command: ['rebalance', 'run'] }),
    isNothing: (response) => (response as { operators: readonly Operator[] }).operators.length === 0,
  }
}

/** The operator of a store only tracks the operators that move its leaders and replicas, which are not cancelled. */
function cancellationText({ kind, store = '' }: Operator): string {
  if (kind !== 'decommission' && kind !== 'drain') return 'Completed steps are rolled back where possible.'
  return `Returns store ${visible(store)} to service. ${MOVES_FINISH}`
}

function cancelAction(operator: Operator): Action {
  const id = operator.id ?? ''
  return {
    title: `Cancel operator ${id}`,
    about: cancellationText(operator),
    verb: 'Cancel operator',
    isDangerous: true,
    plan: () => ({
      method: 'DELETE',
      path: `admin/operators/${encodeURIComponent(id)}`,
      command: ['operator', 'cancel', id],
    }),
    preview: (response) => [
      h('p', 'The operator will stop. Current progress:'),
      stepList((response as Operator).steps),
    ],
  }
}

function pauseAction(scheduler: Scheduler, nowMs: number): Action {
  const { name } = scheduler
  return {
    title: `Pause ${name}`,
    about: 'The scheduler starts no new operators. Running operators continue.',
    verb: 'Pause',
    fields: [
      {
        kind: 'number',
        name: 'seconds',
        label: 'Duration in seconds',
        initial: '600',
        min: 1,
        max: PAUSE_SECONDS_MAX,
      },
    ],
    plan: (values) => {
      const seconds = Number(values.seconds)
      const isValid = Number.isInteger(seconds) && seconds >= 1 && seconds <= PAUSE_SECONDS_MAX
      if (!isValid) return `The duration must be a whole number from 1 to ${PAUSE_SECONDS_MAX}.`
      const path = `admin/schedulers/${name}/pause`
      return { method: 'POST', path, json: { seconds }, command: ['scheduler', 'pause', name, String(seconds)] }
    },
    preview: (response) => {
      const { pausedUntil } = response as Scheduler
      return h('p', `${name} will be paused until `, pausedUntil === null ? 'now' : timeOfDay(pausedUntil, nowMs), '.')
    },
  }
}

function resumeAction({ name }: Scheduler): Action {
  return {
    title: `Resume ${name}`,
    about: 'The scheduler resumes immediately.',
    verb: 'Resume',
    plan: () => ({ method: 'POST', path: `admin/schedulers/${name}/resume`, command: ['scheduler', 'resume', name] }),
    preview: () => h('p', `${name} starts operators again.`),
  }
}

/** Spans from the first start to the last end, or to the present if an operator is running. */
function spanOf(operators: readonly Operator[], nowMs: number): Span {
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

/**
 * A timeline with one bar per operator. Expanding a bar shows its steps on their own scale, because a step can be a
 * tiny fraction of the timeline. The link holds the ids of the expanded operators.
 */
function operatorBars(operators: readonly Operator[], place: Place, nowMs: number): Child {
  if (operators.length === 0) return h('p.empty', 'No recent operators.')
  const whole = spanOf(operators, nowMs)
  return h(
    'div.timeline',
    h(
      'ul',
      { 'aria-label': 'Operators over time' },
      operators.map((operator) => row(operator, whole, place, nowMs)),
    ),
    timeAxis(whole),
    h('p.muted.zone', 'UTC'),
  )
}

function row(operator: Operator, whole: Span, place: Place, nowMs: number): VirtualNode {
  const id = operator.id ?? ''
  const opened = new Set(place.get('open')?.match(/[^,]+/g))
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
          place.set({ open: [...opened].join() })
        },
      },
      ticksOf(whole).map(({ atMs, percent }) => h('i.line', { key: atMs, style: { left: `${percent}%` } })),
      bar(operator.state, own, whole),
    ),
    h(
      'span.outcome-words',
      operatorState(operator),
      h('span.muted', ` ${durationText(own.toMs - own.fromMs)}`),
      h('span.muted.last', timestampNode(operator.endedAt ?? operator.createdAt, nowMs)),
    ),
    isOpen && h('div.closer', { mounted: scrollIntoSight }, closer(operator, nowMs)),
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
function stepBars(operator: Operator, nowMs: number): VirtualNode {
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
