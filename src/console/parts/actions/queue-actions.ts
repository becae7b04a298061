/** Actions on a queue and on its jobs. */
import { h } from '../../dom/node.ts'
import { keyNode } from '../components.ts'
import type { Action } from './action.ts'
import { separated } from './command.ts'

const SWITCHES = {
  pause: { verb: 'Pause', effect: 'Workers will receive no more jobs. Running jobs finish, and pushes continue.' },
  resume: { verb: 'Resume', effect: 'Workers will receive jobs again.' },
} as const

export function switchAction(queue: string, operation: keyof typeof SWITCHES): Action {
  const { verb, effect } = SWITCHES[operation]
  const command = ['queue', operation, ...separated([queue])]
  return {
    title: `${verb} the queue`,
    about: [`${verb}s the queue `, keyNode(queue), '.'],
    verb,
    plan: () => ({ method: 'POST', path: `queues/${operation}`, json: { queue }, command }),
    dryRun: () => h('p', effect),
  }
}

export function retryAction(queue: string, id: string): Action {
  return {
    title: 'Retry the job',
    about: ['Retries the job ', keyNode(id), ' of the queue ', keyNode(queue), '.'],
    verb: 'Retry',
    plan: () => ({
      method: 'POST',
      path: 'queues/retry',
      json: { queue, id },
      command: ['queue', 'retry', `--id=${id}`, ...separated([queue])],
    }),
    dryRun: () => h('p', 'The job will be queued again, if it is still a dead letter.'),
    unchanged: (response) =>
      (response as { count: number }).count > 0 ? undefined : 'the job is no longer a dead letter',
  }
}

export function removeAction(queue: string, id: string): Action {
  return {
    title: 'Remove the job',
    about: ['Removes the job ', keyNode(id), ' from the queue ', keyNode(queue), '.'],
    verb: 'Remove',
    isDangerous: true,
    plan: () => ({
      method: 'POST',
      path: 'queues/cancel',
      json: { queue, id },
      command: ['queue', 'remove', `--id=${id}`, ...separated([queue])],
    }),
    dryRun: () =>
      h('p', 'The job will be deleted in any state. A worker that is running it can no longer complete it.'),
    unchanged: (response) => ((response as { ok: boolean }).ok ? undefined : 'the job no longer exists'),
  }
}
