/** Actions on a queue and on its jobs. */
import { type Child, h } from '../../dom/node.ts'
import { keyText, utf8Bytes } from '../kv/keys.ts'
import type { Action } from './action.ts'
import { separated } from './command.ts'

export function pauseAction(queue: string): Action {
  return {
    title: 'Pause the queue',
    about: ['Pauses the queue ', nameNode(queue), '.'],
    verb: 'Pause',
    plan: () => ({
      method: 'POST',
      path: 'queues/pause',
      json: { queue },
      command: ['queue', 'pause', ...separated([queue])],
    }),
    dryRun: () => h('p', 'Workers will receive no more jobs. Running jobs finish, and pushes continue.'),
  }
}

export function resumeAction(queue: string): Action {
  return {
    title: 'Resume the queue',
    about: ['Resumes the queue ', nameNode(queue), '.'],
    verb: 'Resume',
    plan: () => ({
      method: 'POST',
      path: 'queues/resume',
      json: { queue },
      command: ['queue', 'resume', ...separated([queue])],
    }),
    dryRun: () => h('p', 'Workers will receive jobs again.'),
  }
}

export function retryAction(queue: string, id: string): Action {
  return {
    title: 'Retry the job',
    about: ['Retries the job ', nameNode(id), ' of the queue ', nameNode(queue), '.'],
    verb: 'Retry',
    plan: () => ({
      method: 'POST',
      path: 'queues/retry',
      json: { queue, id },
      command: ['queue', 'retry', `--id=${id}`, ...separated([queue])],
    }),
    dryRun: () => h('p', 'The job will be queued again, if it is still a dead letter.'),
    result: (response) => (response as { count: number }).count === 0 && unchanged('is no longer a dead letter'),
  }
}

export function removeAction(queue: string, id: string): Action {
  return {
    title: 'Remove the job',
    about: ['Removes the job ', nameNode(id), ' from the queue ', nameNode(queue), '.'],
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
    result: (response) => !(response as { ok: boolean }).ok && unchanged('no longer exists'),
  }
}

function unchanged(reason: string): Child {
  return h('p.notice.warn', `Nothing was changed, because the job ${reason}.`)
}

function nameNode(name: string): Child {
  return h('code', keyText(utf8Bytes(name)))
}
