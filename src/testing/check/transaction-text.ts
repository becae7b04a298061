/** Formats list-append transactions for counterexamples, one per line. */
import type { ListStep, ListTransaction } from './list-history.ts'
import { describeTime } from './operation-text.ts'

/** The number of elements shown per list. */
const SHOWN_MAX = 6
/** The number of lists shown per scan. */
const FOUND_MAX = 8

export function describeTransaction({ client, steps, calledMs, returnedMs, outcome }: ListTransaction): string {
  const returned = outcome === 'unknown' ? '...' : describeTime(returnedMs)
  const stepsText = steps.map(describeStep).join(', ')
  return `  [${describeTime(calledMs)} - ${returned}] ${client}: ${stepsText === '' ? 'nothing' : stepsText} -> ${outcome}`
}

function describeStep(step: ListStep): string {
  switch (step.kind) {
    case 'read':
      return `read ${step.key} ${describeList(step.elements)}`
    case 'append':
      return `append ${step.element} to ${step.key}`
    case 'scan': {
      const shown = step.found.slice(0, FOUND_MAX).map(({ key, elements }) => `${key} ${describeList(elements)}`)
      if (step.found.length > shown.length) shown.push(`${step.found.length - shown.length} more`)
      return `scan ${step.start}..${step.end ?? ''} finding ${shown.length === 0 ? 'nothing' : shown.join(', ')}`
    }
  }
}

/** @param index The index of the relevant element; by default the last. */
export function describeList(elements: readonly string[], index = elements.length - 1): string {
  const to = Math.min(elements.length, Math.max(index + 1, SHOWN_MAX))
  const from = Math.max(0, to - SHOWN_MAX)
  const shown = elements.slice(from, to)
  if (from > 0) shown.unshift(`(${from} before)`)
  if (to < elements.length) shown.push(`(${elements.length - to} more)`)
  return `[${shown.join(' ')}]`
}
