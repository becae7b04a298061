/**
 * A coordinator that runs one transaction per step of two-phase commit and suspends each after its step, by withholding
 * later requests. It prints `stopped`, resumes on SIGUSR2, and prints `committed` when all have succeeded.
 */
import assert from 'node:assert/strict'
import { connect } from '../../src/index.ts'
import { decodeKvCommand } from '../../src/machine/index.ts'
import type { Reply, Request } from '../../src/protocol/index.ts'
import { Channel } from '../../src/router/channel.ts'
import { keysOf, STEPS, type Step } from './commit-steps.ts'

interface Attempt {
  readonly stopsAfter: Step
  readonly done: Set<Step>
}

const [broker = '', round = ''] = process.argv.slice(2)
const attempts = new Map<string, Attempt>()
const stopped = new Set<Step>()
const withheld: (() => void)[] = []

function stepOf(request: Request): { readonly id: string; readonly step: Step } | undefined {
  const command = request.kind === 'write' ? decodeKvCommand(request.command) : undefined
  switch (command?.kind) {
    case 'prepare': {
      const { id, home } = command.attempt
      const stopsAfter = STEPS.find((step) => keysOf(round, step).home === home)
      if (stopsAfter !== undefined && !attempts.has(id)) attempts.set(id, { stopsAfter, done: new Set() })
      return { id, step: command.part === 0 ? 'first prepare' : 'last prepare' }
    }
    case 'decide':
      return { id: command.attempt.id, step: 'decide' }
    case 'finish':
      return command.isCommitted
        ? { id: command.id, step: command.part === 0 ? 'first finish' : 'last finish' }
        : undefined
    default:
      return undefined
  }
}

function isSuccess(reply: Reply | string): boolean {
  if (typeof reply === 'string' || reply.kind !== 'write') return false
  const { result } = reply
  return result.kind === 'prepared' || result.kind === 'finished' || (result.kind === 'decided' && result.isCommitted)
}

const send = Channel.prototype.request
Channel.prototype.request = function (store, request, timeoutMs, done) {
  const sent = stepOf(request)
  const attempt = sent && attempts.get(sent.id)
  if (sent === undefined || attempt === undefined) return send.call(this, store, request, timeoutMs, done)
  const allowed = STEPS.slice(0, STEPS.indexOf(attempt.stopsAfter) + 1)
  if (!allowed.includes(sent.step)) return void withheld.push(() => send.call(this, store, request, timeoutMs, done))
  send.call(this, store, request, timeoutMs, (reply) => {
    if (isSuccess(reply)) attempt.done.add(sent.step)
    if (attempt.done.size === allowed.length && stopped.add(attempt.stopsAfter).size === STEPS.length)
      console.log('stopped')
    done(reply)
  })
}
process.once('SIGUSR2', () => {
  Channel.prototype.request = send
  for (const go of withheld) go()
})

const db = await connect(broker, { exactlyOnce: true })

async function commit(name: string, step: Step): Promise<void> {
  const { written, read } = keysOf(name, step)
  // Applied twice, it would fail its own conditions.
  const conditions = [...written, read].map((key) => ({ key, exists: false }))
  const puts = written.map((key) => ({ op: 'put', key, value: step }) as const)
  const { succeeded } = await db.txn({ if: conditions, then: puts }, { timeout: 60_000 })
  assert.ok(succeeded, `the transaction that stopped after ${step} found its own keys`)
}

// Let the router learn the cluster time and the leaders, so that the next attempts are not rejected.
await commit(`${round} warm-up`, 'decide')
await Promise.all(STEPS.map((step) => commit(round, step)))
console.log('committed')
await db.close()
