/** Mutants of the rules that keep `bench clean` from deleting an application's keys. */
import type { Mutant } from './mutant.ts'

export const BENCH_MUTANTS: readonly Mutant[] = [
  {
    id: 'clean any key that ends in a number',
    area: 'bench cleanup',
    file: 'bench/load/key-space.ts',
    before: 'keyText(prefix, layout, number) === key ? number : undefined',
    after: 'number',
    breaks: 'only the exact key of a number is deleted',
  },
  {
    id: 'clean a key with a corrupt value',
    area: 'bench cleanup',
    file: 'bench/load/value.ts',
    before: 'corruptionOf(bytes) === undefined &&',
    after: 'bytes.length >= VALUE_BYTES_MIN &&',
    breaks: 'only a value with a valid checksum is deleted',
  },
  {
    id: 'clean a key with the value of another',
    area: 'bench cleanup',
    file: 'bench/load/value.ts',
    before: ' && bytes.readUInt32LE(4) === key',
    after: '',
    breaks: 'a value that an application copied to another key is kept',
  },
  {
    id: 'clean without a condition',
    area: 'bench cleanup',
    file: 'bench/cleanup/flotilla-key-store.ts',
    before: '{ ifRevision: revision, ...options }',
    after: 'options',
    breaks: 'a key that is written after its value was verified is kept',
  },
]
