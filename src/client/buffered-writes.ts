/**
 * A transaction's buffered writes to one key, as an immutable list. It has several entries only where a later write
 * cannot replace an earlier one: an increment must check its bounds, and `keepTtl` depends on the preceding write.
 */
import { incremented, integerBytes } from '../base/index.ts'
import { FlotillaError, incrementFailed } from '../protocol/error-api/index.ts'
import { toValue } from './arguments.ts'
import type { BatchOperation } from './types.ts'

export type Write = Extract<BatchOperation, { readonly op: 'put' | 'increment' | 'delete' }>

export function withWrite(writes: readonly Write[], write: Write): readonly Write[] {
  if (write.op === 'increment') return [...writes, write]
  const lastNeeded = writes.findLastIndex((earlier) => (keepsTtl(write) ? !keepsTtl(earlier) : isIncrement(earlier)))
  return [...writes.slice(0, lastNeeded + 1), write]
}

export function isIncrement({ op }: Write): boolean {
  return op === 'increment'
}

/** Whether the value after the writes depends on the stored one. */
export function needsStoredValue(writes: readonly Write[] = []): boolean {
  return writes.every(isIncrement)
}

/** The value after the writes. Throws PRECONDITION_FAILED if an increment on which it depends fails. */
export function valueAfter(writes: readonly Write[], stored?: Uint8Array): Uint8Array | undefined {
  const lastOverwrite = writes.findLastIndex((write) => !isIncrement(write))
  let value = stored
  for (const write of writes.slice(Math.max(0, lastOverwrite))) {
    if (write.op !== 'increment') {
      value = write.op === 'put' ? toValue(write.value) : undefined
      continue
    }
    const sum = incremented(value, { ...write, delta: write.delta ?? 1 })
    if (typeof sum === 'string') throw new FlotillaError(incrementFailed(sum))
    value = integerBytes(sum)
  }
  return value
}

/** The bytes of keys and values. */
export function bytesOf(writes: readonly Write[]): number {
  return writes.reduce((bytes, write) => bytes + write.key.length + (write.op === 'put' ? write.value.length : 0), 0)
}

function keepsTtl(write: Write): boolean {
  return write.op === 'put' && write.keepTtl === true
}
