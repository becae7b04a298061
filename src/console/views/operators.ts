/** Running and recent operators, and the schedulers that start them. */
import { allOperators } from '../api/cluster.ts'
import type { Operator, Scheduler } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { act } from '../parts/actions/action.ts'
import { cancelAction, pauseAction, rebalanceAction, resumeAction } from '../parts/actions/operator-actions.ts'
import { operatorBars, stepBars } from '../parts/cluster/operator-bars.ts'
import { operatorError, operatorSubject, operatorWait } from '../parts/cluster/operators.ts'
import {
  badge,
  button,
  card,
  choices,
  facts,
  heading,
  operatorState,
  shown,
  timeOfDay,
  timestampNode,
} from '../parts/components.ts'
import { visible } from '../parts/kv/keys.ts'
import { Pager } from '../parts/pager.ts'
import { table } from '../parts/table.ts'

type Form = 'bars' | 'table'

export function openOperators(context: Context, route: Route): Page {
  const { client } = context
  const pager = new Pager()
  const opened = new Set<string>()
  let form: Form = route.query.get('as') === 'table' ? 'table' : 'bars'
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
          form,
          (chosen) => {
            form = chosen
            context.rename(link('operators', '', { as: form === 'table' ? form : undefined }))
          },
        ),
        button('Rebalance now …', () => act(context, rebalanceAction())),
      ),
      card(
        undefined,
        shown(operators, (all) =>
          form === 'table'
            ? operatorTable(all, pager, context)
            : [operatorBars(pager.cut(all), opened, context.world.nowMs()), pager.controls(all.length)],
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
      { name: 'State', cell: ({ state }) => operatorState(state) },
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
  return {
    title: `Operator ${route.item}`,
    refresh: () => operator.load(),
    render: () => [
      heading(
        `Operator ${visible(route.item)}`,
        operator.value?.state === 'running' &&
          button('Cancel …', () => operator.value !== undefined && act(context, cancelAction(operator.value))),
      ),
      shown(operator, (found) => operatorCards(found, context)),
    ],
  }
}

function operatorCards(operator: Operator, context: Context): Child {
  const nowMs = context.world.nowMs()
  return [
    card(
      undefined,
      facts(
        ['Kind', operator.kind],
        ['Target', operatorSubject(operator)],
        ['State', operatorState(operator.state)],
        ['Reason', visible(operator.reason)],
        ['Started', timestampNode(operator.createdAt, nowMs)],
        ['Ended', operator.endedAt === null ? 'not yet' : timestampNode(operator.endedAt, nowMs)],
      ),
      operatorError(operator),
    ),
    card('Steps', stepBars(operator, nowMs), operatorWait(operator)),
  ]
}
