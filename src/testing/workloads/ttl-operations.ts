/**
 * The TTL workload. Each client uses its own key, so results are unambiguous, and switches to a new key after an
 * unknown outcome.
 */
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes, type SeededRandom } from '../../base/index.ts'
import type { KvOperationResult } from '../../machine/index.ts'
import type { Router } from '../../router/index.ts'
import type { TtlStep } from '../check/index.ts'
import type { OperationEnd, OperationKind, OwnKeys, PlannedOperation } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

const TTL_SECONDS_MAX = 5
const NONE = { kind: 'none' } as const

export class ClientKeys implements OwnKeys {
  readonly #client: string
  #number = 0

  constructor(client: string) {
    this.#client = client
  }

  get current(): Key {
    return reservedKey(this.#number, `${this.#client}.${this.#number}`)
  }

  abandon(): void {
    this.#number++
  }
}

type Action = TtlStep['action']

interface Planned {
  readonly text: string
  readonly run: (router: Router, key: Key, timeoutMs: number) => Promise<Action>
}

export const TTL_OPERATION: OperationKind = {
  weight: 10,
  draw({ client, random, newValue, ownKeys }): PlannedOperation {
    const key = ownKeys.current
    const planned = draw(random, newValue)
    return {
      kind: 'lifetime',
      text: `${planned.text} ${key}`,
      keys: [key],
      perform: (router, timeoutMs) => planned.run(router, key, timeoutMs),
      recordOutcome(recorder, span, end) {
        if (end.kind === 'response') recorder.recordTtlStep({ client, key, ...span, action: end.response as Action })
        else if (!hadNoEffect(end)) ownKeys.abandon()
      },
    }
  },
}

function hadNoEffect(end: OperationEnd): boolean {
  return end.kind === 'error' && end.error.outcome === 'none'
}

function draw(random: SeededRandom, newValue: () => string): Planned {
  const roll = random.below(100)
  const ttlSeconds = random.between(1, TTL_SECONDS_MAX)
  if (roll < 35) return get()
  if (roll < 50) return touch(ttlSeconds)
  if (roll < 60) return remove()
  if (roll < 66) return ingest(newValue(), ttlSeconds)
  return put(newValue(), roll < 90 ? ttlSeconds : undefined)
}

function get(): Planned {
  return {
    text: 'get',
    run: async (router, key, timeoutMs) => {
      const { found } = await router.get(key, { timeoutMs, consistency: 'linearizable', withTtls: true })
      return { kind: 'get', value: found && Buffer.from(found.value).toString('latin1') }
    },
  }
}

function put(value: string, ttlSeconds: number | undefined): Planned {
  return {
    text: ttlSeconds === undefined ? 'put' : `put for ${ttlSeconds} s`,
    run: async (router, key, timeoutMs) => {
      expect('put', (await router.put(key, latin1ToBytes(value), NONE, { timeoutMs, ttlSeconds })).result)
      return { kind: 'put', value, ttlMs: ttlSeconds === undefined ? undefined : 1000 * ttlSeconds }
    },
  }
}

function ingest(value: string, ttlSeconds: number): Planned {
  return {
    text: `ingest for ${ttlSeconds} s`,
    run: async (router, key, timeoutMs) => {
      await router.ingest([{ kind: 'put', key, value: latin1ToBytes(value), condition: NONE, ttlSeconds }], {
        timeoutMs,
      })
      return { kind: 'put', value, ttlMs: 1000 * ttlSeconds }
    },
  }
}

function touch(ttlSeconds: number): Planned {
  return {
    text: `touch for ${ttlSeconds} s`,
    run: async (router, key, timeoutMs) => {
      const { found } = expect('touch', (await router.touch(key, ttlSeconds, NONE, { timeoutMs })).result)
      return { kind: 'touch', found, ttlMs: 1000 * ttlSeconds }
    },
  }
}

function remove(): Planned {
  return {
    text: 'delete',
    run: async (router, key, timeoutMs) => {
      const { deleted } = expect('delete', (await router.delete(key, NONE, { timeoutMs })).result)
      return { kind: 'delete', found: deleted }
    },
  }
}

function expect<Kind extends KvOperationResult['kind']>(
  kind: Kind,
  result: KvOperationResult,
): KvOperationResult & { readonly kind: Kind } {
  if (result.kind !== kind) throw new Error(`a ${kind} was answered with ${result.kind}`)
  return result as KvOperationResult & { readonly kind: Kind }
}
