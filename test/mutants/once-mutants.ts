/**
 * Bugs planted in writes that may be repeated: what is remembered of them, for how long, and what counts as an answer.
 * See `mutant.ts`.
 */
import type { Mutant } from './mutant.ts'

const PUT_OUTCOME = 'data.putMetadata(row, encodeDedupRecord(fingerprint, outcome, clockMs + RETENTION_MS))'

export const ONCE_MUTANTS: readonly Mutant[] = [
  {
    id: 'write an outcome by the next entry',
    area: 'machine',
    file: 'src/machine/kv/idempotency/apply.ts',
    before: `if (row !== undefined) ${PUT_OUTCOME}`,
    after: `if (row === undefined) return
    const self = applyIdempotent as unknown as { waiting?: () => void }
    self.waiting?.()
    self.waiting = () => ${PUT_OUTCOME}`,
    breaks: 'what became of a write is known as soon as it has happened',
  },
  {
    id: 'keep a thousand outcomes and no more',
    area: 'machine',
    file: 'src/machine/kv/idempotency/apply.ts',
    before: `if (row !== undefined) ${PUT_OUTCOME}`,
    after: `if (row === undefined) return
    ${PUT_OUTCOME}
    const self = applyIdempotent as unknown as { rows?: string[] }
    self.rows ??= []
    if (self.rows.push(row) > 1000) data.deleteMetadata(self.rows.shift() as string)`,
    breaks: 'an outcome is known for ten minutes, however many there are',
  },
  {
    id: 'let a write count as new when its outcome may have gone',
    area: 'machine',
    file: 'src/machine/kv/idempotency/apply.ts',
    before: 'askedMs === 0 || askedMs + RETRY_WINDOW_MS <= clockMs',
    after: 'askedMs === 0',
    breaks: 'an attempt that arrives minutes later does nothing',
  },
  {
    id: 'apply what may be repeated at another range epoch',
    area: 'machine',
    file: 'src/machine/kv/kv-machine.ts',
    before: 'if (!this.#isRoutedCorrectly(command)) return STALE_EPOCH\n    if (proposedMs === 0)',
    after: 'if (proposedMs === 0)',
    breaks: 'behind a change of the shard a command does nothing, on every replica alike',
  },
  {
    id: 'recognise requests by the command of the moment',
    area: 'router',
    file: 'src/router/write-shapes.ts',
    before: "{ kind: 'once', rangeEpoch, once, proposedMs: 0, command }",
    after:
      "{ kind: 'once', rangeEpoch, once: { ...once, fingerprint: fingerprintOf(command) }, proposedMs: 0, command }",
    breaks: 'a repetition is the same request after a split',
  },
  {
    id: 'take the refusal of a repetition for that of the write',
    area: 'router',
    file: 'src/router/routed-call.ts',
    before: 'const reason = lost ?? error',
    after: 'const reason = lost === undefined ? error : error',
    breaks: 'that nothing happened is said only where nothing can happen any more',
  },
  {
    id: 'report no effect when the router closes during a backoff',
    area: 'router',
    file: 'src/router/routed-call.ts',
    before: "error.outcome === 'none' && error.code !== 'STALE_EPOCH' ?",
    after: "error.outcome === 'none' && error.code !== 'STALE_EPOCH' && error.code !== 'CLOSED' ?",
    breaks: 'an earlier attempt with an unknown outcome may still be applied',
  },
]
