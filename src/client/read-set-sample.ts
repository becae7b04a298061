/** Samples of a transaction's read set. Two samples are equal if no key that it read or scanned changed between them. */
import { LIMITS } from '../base/index.ts'
import type { Client, RequestOptions, TxnCondition } from './types.ts'

/** Returns the sample that the transaction itself read. Its conditions list the keys before the ranges. */
export function originalSample(readSet: readonly TxnCondition[]): string {
  const reads = readSet.flatMap((each) => ('holds' in each ? each.holds : 'revision' in each ? [each] : []))
  return reads.map(({ revision }) => revision).join()
}

/** Reads the current revisions, within the limits of one attempt. */
export async function currentSample(
  client: Pick<Client, 'batch' | 'scan'>,
  readSet: readonly TxnCondition[],
  options: () => RequestOptions,
): Promise<string> {
  const revisions: number[] = []
  const gets = readSet.flatMap((each) => ('key' in each ? [{ op: 'get', key: each.key } as const] : []))
  for (const result of gets.length === 0 ? [] : await client.batch(gets, options())) {
    if (!result.ok) throw result.error
    revisions.push(result.revision ?? 0)
  }
  for (const condition of readSet) {
    if (!('holds' in condition)) continue
    const { holds, ...bounds } = condition
    const limit = gets.length + LIMITS.transactionFoundMax - revisions.length
    for await (const { revision } of client.scan({ ...options(), ...bounds, limit })) revisions.push(revision)
  }
  return revisions.join()
}
