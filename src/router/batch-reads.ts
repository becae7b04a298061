/** Evaluates the gets of an atomic request at the router. They are read first, and merged with the write results. */

import type { Key } from '../../shard-map/index.ts'
import { integerBytes } from '../base/index.ts'
import type { KvOperation, KvOperationResult } from '../machine/index.ts'
import type { Found } from '../protocol/index.ts'

/** The keys that the operations read before writing them. */
export function unwrittenReads(operations: readonly KvOperation[]): readonly Key[] {
  const written = new Set<Key>()
  const read = new Set<Key>()
  for (const { kind, key } of operations) {
    if (kind === 'get' && !written.has(key)) read.add(key)
    // A touch does not change the value.
    else if (kind === 'put' || kind === 'delete' || kind === 'increment') written.add(key)
  }
  return [...read]
}

/** Returns the results of all operations. Each get sees the preceding writes, or else the value in `known`. */
export function withReads(
  operations: readonly KvOperation[],
  written: readonly KvOperationResult[],
  known: ReadonlyMap<Key, Found | undefined>,
): KvOperationResult[] {
  const now = new Map(known)
  const responses = written.values()
  return operations.map((operation): KvOperationResult => {
    if (operation.kind === 'get') {
      const found = now.get(operation.key)
      return found === undefined ? { kind: 'get', found: false } : { kind: 'get', found: true, ...found }
    }
    const result = responses.next().value as KvOperationResult
    if (operation.kind === 'delete') now.set(operation.key, undefined)
    else if (operation.kind === 'put' && result.kind === 'put')
      now.set(operation.key, { value: operation.value, revision: result.revision })
    else if (result.kind === 'increment')
      now.set(operation.key, { value: integerBytes(result.sum), revision: result.revision })
    return result
  })
}
