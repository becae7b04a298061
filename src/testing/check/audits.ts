/** The bank test: transfers preserve the total, so every consistent read of all accounts must find the same sum. */
import { describeTime } from './operation-text.ts'
import { PASSED, type Verdict, violation } from './verdict.ts'

/** All accounts, as one transaction read them. */
export interface Audit {
  readonly client: string
  readonly calledMs: number
  readonly returnedMs: number
  readonly balances: readonly { readonly key: string; readonly amount: number }[]
}

export function checkAudits(audits: readonly Audit[], sum: number): Verdict {
  for (const { client, calledMs, returnedMs, balances } of audits) {
    const found = balances.reduce((total, { amount }) => total + amount, 0)
    if (found === sum) continue
    const accounts = balances.map(({ key, amount }) => `${key} ${amount}`).join(', ')
    return violation(
      `[${describeTime(calledMs)} - ${describeTime(returnedMs)}] ${client}: all accounts together have ${found}, and not ${sum}: ${accounts}`,
      { key: balances[0]?.key ?? '', fromMs: calledMs, toMs: returnedMs },
    )
  }
  return PASSED
}
