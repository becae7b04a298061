/** Mutants of the ingest command and of the overlay's sorted runs. */
import type { Mutant } from './mutant.ts'

const MACHINE = 'src/machine/kv/kv-machine.ts'
const COMMAND = 'src/machine/kv/command.ts'
const OVERLAY = 'src/storage/overlay/overlay.ts'
const DATA_STORE = 'src/storage/data-store/overlay-data-store.ts'

const ROWS: readonly Omit<Mutant, 'area'>[] = [
  {
    id: 'ingest a block that ends outside the shard',
    file: MACHINE,
    before: ' || !this.#covers(last)',
    after: '',
    breaks: 'a shard writes only its own keys',
  },
  {
    id: 'ingest a block over locked keys',
    file: MACHINE,
    before: "againstAny(block.keys, 'write')",
    after: "againstAny(block.keys, 'read')",
    breaks: "a prepared transaction's read set does not change",
  },
  {
    id: 'reserve one revision for a block',
    file: MACHINE,
    before: 'reserveRevisions(block.keys.length)',
    after: 'reserveRevisions(1)',
    breaks: 'a key never repeats a revision',
  },
  {
    id: 'ingest unsorted keys',
    file: 'src/machine/kv/ingest-command.ts',
    before: 'if (key <= previous)',
    after: 'if (key < previous)',
    breaks: 'the keys of a run ascend strictly',
  },
  {
    id: 'ingest a block on a full disk',
    file: COMMAND,
    before: " || decoded.kind === 'ingest'",
    after: '',
    breaks: 'a full disk accepts no new data',
  },
  {
    id: 'acknowledge a block that a store rejected',
    file: 'src/router/bulk/ingest.ts',
    before: '  if (failure !== undefined) throw new FlotillaError(failure)\n',
    after: '  void failure\n',
    breaks: 'every record of an acknowledged ingest is durable',
  },
  {
    id: 'hide a run from watches',
    file: 'src/store/turn/applied-data.ts',
    before: 'put: (key, record) => this.#capturePut(key, record, keepsPrevious)',
    after: 'put: () => {}',
    breaks: 'a watch reports every change',
  },
  {
    id: 'let an older entry override a run',
    file: OVERLAY,
    before: ' || active.entry(key) !== undefined',
    after: '',
    breaks: 'a read returns the latest write',
  },
  {
    id: 'flush an uncovered run',
    file: OVERLAY,
    before: 'frozen.sortedRuns.moveUncovered(active.sortedRuns)',
    after: '',
    breaks: 'a flush writes the data that matches its state records',
  },
  {
    id: 'keep the runs of a removed range',
    file: OVERLAY,
    before: 'active.sortedRuns.drop(group, range)',
    after: '',
    breaks: 'the records of a removed replica do not return',
  },
  {
    id: 'pin a view without the latest run',
    file: OVERLAY,
    before: 'this.#copies = undefined\n    if (isKeptWhole',
    after: 'if (isKeptWhole',
    breaks: 'a snapshot includes all earlier writes',
  },
  {
    id: 'copy a record of a run for each lookup',
    file: 'src/storage/overlay/overlay-runs.ts',
    before: 'slice.built?.get(position) ?? ',
    after: '',
    breaks: 'reads of unflushed records take no memory of their own',
  },
  {
    id: 'keep cached records that a run replaced',
    file: 'src/storage/data-store/read-path.ts',
    before: 'this.#records.invalidate(keys)',
    after: 'void keys',
    breaks: 'a read returns the latest write',
  },
  {
    id: 'leave a run out of the expiry index',
    file: DATA_STORE,
    before: 'if (!run.mayExpire) return',
    after: 'if (run.mayExpire) return',
    breaks: 'an expiry index entry is never missing',
  },
  {
    id: 'flush runs after the entries that override them',
    file: 'src/storage/data-store/fill-batch.ts',
    before: 'parts.push(',
    after: 'parts.unshift(',
    breaks: 'the engine receives the latest write of each key',
  },
]

export const INGEST_MUTANTS: readonly Mutant[] = ROWS.map((row) => ({ ...row, area: 'ingest' }))
