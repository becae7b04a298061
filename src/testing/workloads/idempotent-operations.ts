/**
 * The idempotency workload, on private keys. A client retries through any gateway until it gets a response, and
 * sometimes retries a completed request.
 */
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../base/index.ts'
import type { KvCondition } from '../../machine/index.ts'
import type { Router } from '../../router/index.ts'
import type { IdempotentStep } from '../check/index.ts'
import type { DrawContext, OperationKind, OwnRequests, PlannedOperation, RepeatedRequest } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

/** The number of completed requests kept for retries. */
const RETAINED_MAX = 4

export class RepeatedRequests implements OwnRequests {
  readonly #client: string
  readonly #revisions = new Map<Key, number>()
  readonly #completed: RepeatedRequest[] = []
  #open: RepeatedRequest | undefined

  constructor(client: string) {
    this.#client = client
  }

  draw({ random, newValue }: DrawContext): RepeatedRequest | Key {
    if (this.#open !== undefined) return this.#open
    const number = random.below(3)
    const key = reservedKey(number, `${this.#client}.again.${number}`)
    const roll = random.below(100)
    const known = roll < 25 ? random.pick(this.#completed) : undefined
    if (known !== undefined) return known
    if (roll < 40) return key
    const revision = this.#revisions.get(key)
    const name = newValue()
    // With a single writer, the condition holds on the first apply and would fail on a second.
    const condition: KvCondition =
      revision === undefined || random.chance(400) ? { kind: 'none' } : { kind: 'revision', revision }
    this.#open = { name, key, value: roll < 50 ? undefined : name, condition }
    return this.#open
  }

  answered(request: RepeatedRequest, revision: number | undefined): void {
    if (request !== this.#open) return
    this.#open = undefined
    this.#completed.push(request)
    if (this.#completed.length > RETAINED_MAX) this.#completed.shift()
    if (request.value === undefined || revision === undefined) this.#revisions.delete(request.key)
    else this.#revisions.set(request.key, revision)
  }
}

export const REPEATED: OperationKind = {
  weight: 10,
  draw(context): PlannedOperation {
    const { client, requests } = context
    const drawn = requests.draw(context)
    const isRead = typeof drawn === 'string'
    const key = isRead ? drawn : drawn.key
    return {
      kind: 'repeated',
      text: isRead ? `get ${key}` : `${drawn.value === undefined ? 'delete' : 'put'} ${key} as ${drawn.name}`,
      keys: [key],
      perform: (router, timeoutMs) => (isRead ? read(router, key, timeoutMs) : write(router, drawn, timeoutMs)),
      recordOutcome(recorder, span, end) {
        if (end.kind !== 'response') return
        const action = end.response as IdempotentStep['action']
        if (!isRead && action.kind === 'write') requests.answered(drawn, action.revision)
        recorder.repeated({ client, key, ...span, action })
      },
    }
  },
}

async function read(router: Router, key: Key, timeoutMs: number): Promise<IdempotentStep['action']> {
  const { found } = await router.get(key, { timeoutMs, consistency: 'linearizable' })
  return { kind: 'get', value: found && Buffer.from(found.value).toString('latin1') }
}

async function write(router: Router, request: RepeatedRequest, timeoutMs: number): Promise<IdempotentStep['action']> {
  const { name, key, value, condition } = request
  const options = { timeoutMs, idempotencyKey: name }
  const { result } =
    value === undefined
      ? await router.delete(key, condition, options)
      : await router.put(key, latin1ToBytes(value), condition, options)
  const isDone = result.kind === 'put' || result.kind === 'delete'
  return { kind: 'write', request: name, value, revision: isDone ? result.revision : undefined }
}
