/**
 * The list-append workload for `check/transactions.ts`, with transactions and plain operations. Lists are numbered
 * within a few key prefixes (places). When one is full, clients continue with the next number.
 */
import type { Key } from '../../../shard-map/index.ts'
import type { KvCheck, KvCondition, KvWrite } from '../../machine/index.ts'
import type { Router, WriteResponse } from '../../router/index.ts'
import type { FoundList, ListStep, ListTransaction } from '../check/index.ts'
import { decodeValue, encodeValue } from './padded-values.ts'
import type { DrawContext, OperationKind, PlannedCommit, PlannedOperation } from './planned-operation.ts'
import { reservedKey } from './reserved-keys.ts'

const SLOTS = 6
const LENGTH_MAX = 8
/** The key prefix of each place. */
export const LIST_PREFIXES: readonly Key[] = Array.from({ length: SLOTS }, (_, slot) =>
  reservedKey(slot, `list.${slot}`),
)

/** The scan limit, above the number of lists that a place ever has. */
const SCANNED_MAX = 1_000

/** A list with its read-set entry. */
interface Found extends FoundList, KvCheck {}

function keyOf(slot: number, number: number): Key {
  return reservedKey(slot, `list.${slot}.${number}`)
}

function currentKey({ fullLists }: DrawContext, slot: number): Key {
  return keyOf(slot, fullLists.get(slot) ?? 0)
}

export async function readList(router: Router, key: Key, timeoutMs: number): Promise<Found> {
  const { found } = await router.get(key, { timeoutMs, consistency: 'linearizable' })
  return { key, elements: elementsOf(found?.value), revision: found?.revision ?? 0 }
}

function elementsOf(value: Uint8Array | undefined): readonly string[] {
  return value === undefined ? [] : decodeValue(value).split(' ')
}

/** The lists among these records. */
export function listsIn(items: readonly { readonly key: Key; readonly value: Uint8Array }[]): readonly FoundList[] {
  const lists = items.filter(({ key }) => LIST_PREFIXES.some((slot) => key.startsWith(`${slot}.`)))
  return lists.map(({ key, value }) => ({ key, elements: elementsOf(value) }))
}

/** Moves on to the next list if this one is full. */
function recordLength({ fullLists }: DrawContext, slot: number, { key, elements }: FoundList): void {
  const number = fullLists.get(slot) ?? 0
  if (elements.length >= LENGTH_MAX && key === keyOf(slot, number)) fullLists.set(slot, number + 1)
}

function drawSlots({ random }: DrawContext): readonly number[] {
  const count = random.between(1, 3)
  const slots = new Set<number>()
  while (slots.size < count) slots.add(random.below(SLOTS))
  return [...slots]
}

export function planListTransaction(context: DrawContext): PlannedCommit {
  const { client, random } = context
  const slots = drawSlots(context)
  const scanned = random.chance(250) ? random.below(SLOTS) : undefined
  const keys = slots.map((slot) => currentKey(context, slot))
  const steps: ListStep[] = []
  const reads: ListStep[] = []
  return {
    text: `lists ${keys.join(', ')}${scanned === undefined ? '' : `, and all of place ${scanned}`}`,
    keys,
    async read(router, timeoutMs) {
      const [found, scan] = await Promise.all([
        Promise.all(keys.map((key) => readList(router, key, timeoutMs))),
        scanned === undefined ? undefined : scanSlot(router, scanned, timeoutMs),
      ])
      const checks: KvCheck[] = []
      const operations: KvWrite[] = []
      for (const [position, list] of found.entries()) {
        const { key, elements, revision } = list
        recordLength(context, slots[position] as number, list)
        reads.push({ kind: 'read', key, elements })
        const appended = drawElements(context)
        const isWritten = appended.length > 0
        // A write condition can replace the read-set entry.
        const isChecked = !isWritten || random.chance(700)
        if (isChecked) checks.push({ key, revision })
        if (isWritten) operations.push(append(context, list, appended, isChecked ? { kind: 'none' } : unchanged(list)))
        for (const element of appended) steps.push({ kind: 'append', key, element })
      }
      if (scan !== undefined) reads.push({ kind: 'scan', ...scan })
      steps.unshift(...reads)
      const ranges = scan === undefined ? [] : [{ start: scan.start, end: scan.end, found: scan.found.map(checkOf) }]
      return { checks, ranges, operations }
    },
    recordOutcome(recorder, span, outcome) {
      recorder.transaction({ client, steps, ...span, outcome }, steps)
      if (outcome === 'committed') return
      // The reads may be from different times, so each is recorded as its own transaction.
      for (const read of reads) recorder.transaction({ client, steps: [read], ...span, outcome: 'committed' }, read)
    },
  }
}

/** Usually one element, sometimes none or two. */
function drawElements({ random, newValue }: DrawContext): readonly string[] {
  if (random.chance(350)) return []
  return random.chance(100) ? [newValue(), newValue()] : [newValue()]
}

function checkOf({ key, revision }: Found): KvCheck {
  return { key, revision }
}

function unchanged({ revision }: Found): KvCondition {
  return revision === 0 ? { kind: 'absent' } : { kind: 'revision', revision }
}

function append(
  { random }: DrawContext,
  { key, elements }: Found,
  appended: readonly string[],
  condition: KvCondition,
): KvWrite & { kind: 'put' } {
  return { kind: 'put', key, value: encodeValue([...elements, ...appended].join(' '), random), condition }
}

async function scanSlot(
  router: Router,
  slot: number,
  timeoutMs: number,
): Promise<{ readonly start: Key; readonly end: Key; readonly found: readonly Found[] }> {
  const start = reservedKey(slot, `list.${slot}.`)
  const end = reservedKey(slot, `list.${slot}/`)
  const { items, next } = await router.scan(
    { start, end, reverse: false, keysOnly: false, itemsMax: SCANNED_MAX, consistency: 'linearizable' },
    { timeoutMs },
  )
  return {
    start,
    // A page may end before the range does.
    end: next ?? end,
    found: items.map(({ key, value, revision }) => ({ key, elements: elementsOf(value), revision })),
  }
}

/** Consecutive plain reads, each recorded as a transaction. They expose a partly visible commit. */
export const LIST_GET: OperationKind = {
  weight: 8,
  draw(context): PlannedOperation {
    const { client, nowMs } = context
    const slots = drawSlots(context)
    const keys = slots.map((slot) => currentKey(context, slot))
    const reads: ListTransaction[] = []
    return {
      kind: 'list-get',
      text: `get ${keys.join(', then ')}`,
      keys,
      async perform(router, timeoutMs) {
        for (const [position, key] of keys.entries()) {
          const calledMs = nowMs()
          const list = await readList(router, key, Math.floor(timeoutMs / keys.length))
          recordLength(context, slots[position] as number, list)
          const steps = [{ kind: 'read', key, elements: list.elements } as const]
          reads.push({ client, steps, calledMs, returnedMs: nowMs(), outcome: 'committed' })
        }
      },
      recordOutcome(recorder, _, end) {
        if (end.kind === 'response') for (const read of reads) recorder.transaction(read)
      },
    }
  },
}

/** A compare-and-set put, recorded as a transaction. */
export const LIST_PUT: OperationKind = {
  weight: 6,
  draw(context): PlannedOperation {
    const { client, random, newValue } = context
    const slot = random.below(SLOTS)
    const key = currentKey(context, slot)
    const element = newValue()
    let list: Found | undefined
    return {
      kind: 'list-put',
      text: `append ${element} to ${key}`,
      keys: [key],
      async perform(router, timeoutMs) {
        const halfMs = Math.floor(timeoutMs / 2)
        list = await readList(router, key, halfMs)
        recordLength(context, slot, list)
        const { value, condition } = append(context, list, [element], unchanged(list))
        return router.put(key, value, condition, { timeoutMs: halfMs })
      },
      recordOutcome(recorder, span, end) {
        if (list === undefined) {
          // A draining gateway may complete the operation after its client has disconnected.
          if (end.kind === 'lost')
            recorder.transaction({ client, steps: [{ kind: 'append', key, element }], ...span, outcome: 'unknown' })
          return
        }
        const { elements } = list
        const isDone = end.kind === 'response' && (end.response as WriteResponse).result.kind === 'put'
        const isNothing = end.kind === 'response' || (end.kind === 'error' && end.error.outcome === 'none')
        const steps = [{ kind: 'read', key, elements } as const, { kind: 'append', key, element } as const]
        const outcome = isDone ? 'committed' : isNothing ? 'aborted' : 'unknown'
        recorder.transaction({ client, steps, ...span, outcome })
      },
    }
  },
}
