/** Actions on operators and schedulers. */
import type { Operator, Scheduler } from '../../api/shapes.ts'
import { h } from '../../dom/node.ts'
import { stepList } from '../cluster/operators.ts'
import { timeOfDay } from '../components.ts'
import type { Action } from './action.ts'

const PAUSE_SECONDS_MAX = 86_400

export function rebalanceAction(): Action {
  return {
    title: 'Rebalance now',
    about: 'Runs all schedulers immediately.',
    verb: 'Start operators',
    plan: () => ({ method: 'POST', path: 'admin/rebalance', command: ['rebalance', 'run'] }),
    isNothing: (response) => (response as { operators: readonly Operator[] }).operators.length === 0,
  }
}

export function cancelAction(operator: Operator): Action {
  const id = operator.id ?? ''
  return {
    title: `Cancel operator ${id}`,
    about: 'Completed steps are rolled back where possible.',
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

export function pauseAction(scheduler: Scheduler, nowMs: number): Action {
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

export function resumeAction({ name }: Scheduler): Action {
  return {
    title: `Resume ${name}`,
    about: 'The scheduler resumes immediately.',
    verb: 'Resume',
    plan: () => ({ method: 'POST', path: `admin/schedulers/${name}/resume`, command: ['scheduler', 'resume', name] }),
    preview: () => h('p', `${name} starts operators again.`),
  }
}
