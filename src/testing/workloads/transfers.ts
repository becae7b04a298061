/**
 * The bank workload: transfers and audits over accounts that always sum to 0. An absent account has balance 0, and
 * empty accounts are often deleted.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { KvCheck, KvWrite } from '../../machine/index.ts'
import type { Router } from '../../router/index.ts'
import type { Audit } from '../check/index.ts'
import { decodeValue, encodeValue } from './padded-values.ts'
import type { DrawContext, PlannedCommit } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

export const ACCOUNTS: readonly Key[] = Array.from({ length: 6 }, (_, number) => reservedKey(number, `bank.${number}`))
const AMOUNT_MAX = 5

interface Account extends KvCheck {
  readonly amount: number
}

export function planTransfer(context: DrawContext): PlannedCommit {
  return context.random.chance(350) ? planAudit(context.client) : planPayment(context)
}

/** Reads all accounts and validates the read set. */
export function planAudit(client: string): PlannedCommit {
  let balances: readonly Account[] = []
  return {
    text: 'audit',
    keys: ACCOUNTS,
    async read(router, timeoutMs) {
      balances = await Promise.all(ACCOUNTS.map((key) => readAccount(router, key, timeoutMs)))
      return { checks: balances.map(checkOf), ranges: [], operations: [] }
    },
    recordOutcome(recorder, span, outcome) {
      if (outcome === 'committed') recorder.audit({ client, ...span, balances })
    },
  }
}

function planPayment({ random }: DrawContext): PlannedCommit {
  const from = random.below(ACCOUNTS.length)
  const to = (from + random.between(1, ACCOUNTS.length - 1)) % ACCOUNTS.length
  const keys = [from, to].map((number) => ACCOUNTS[number] as Key)
  const amount = random.between(1, AMOUNT_MAX)
  return {
    text: `pay ${amount} from ${keys.join(' to ')}`,
    keys,
    async read(router, timeoutMs) {
      const accounts = await Promise.all(keys.map((key) => readAccount(router, key, timeoutMs)))
      const operations = accounts.map((account, index): KvWrite => {
        const { key } = account
        const left = account.amount + (index === 0 ? -amount : amount)
        const condition = { kind: 'none' } as const
        if (left === 0 && random.chance(800)) return { kind: 'delete', key, condition }
        return { kind: 'put', key, value: encodeValue(`${left}`, random), condition }
      })
      return { checks: accounts.map(checkOf), ranges: [], operations }
    },
    recordOutcome() {
      // Audits verify the result.
    },
  }
}

/** Extracts all balances from a complete set of records. */
export function balancesIn(items: readonly { readonly key: Key; readonly value: Uint8Array }[]): Audit['balances'] {
  return ACCOUNTS.map((key) => {
    const found = items.find((item) => item.key === key)
    return { key, amount: found === undefined ? 0 : Number(decodeValue(found.value)) }
  })
}

async function readAccount(router: Router, key: Key, timeoutMs: number): Promise<Account> {
  const { found } = await router.get(key, { timeoutMs, consistency: 'linearizable' })
  return { key, amount: found === undefined ? 0 : Number(decodeValue(found.value)), revision: found?.revision ?? 0 }
}

function checkOf({ key, revision }: Account): KvCheck {
  return { key, revision }
}
