import type { KvOperation } from '../../machine/index.ts'

/** Whether the operations renew a lease: one `touch` with a revision condition. */
export function isRenewal(operations: readonly KvOperation[]): boolean {
  const [first] = operations
  return operations.length === 1 && first?.kind === 'touch' && first.condition.kind === 'revision'
}
