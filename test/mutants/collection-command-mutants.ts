/** Mutants of `flotilla collection`. */
import type { Mutant } from './mutant.ts'

export const COLLECTION_COMMAND_MUTANTS: readonly Mutant[] = [
  {
    id: 'rebuild a record that resembles a definition',
    area: 'collection commands',
    file: 'tools/commands/collection/definitions.ts',
    before: 'if (owner !== undefined) return true',
    after: 'if (owner !== undefined) return false',
    breaks: 'a rebuild deletes no record of an enclosing collection',
  },
  {
    id: 'rebuild a collection without a definition',
    area: 'collection commands',
    file: 'tools/commands/collection/definitions.ts',
    before: 'response && { fullName, ...parts, definition: response.body }',
    after: '{ fullName, ...parts, definition: response?.body ?? new Uint8Array() }',
    breaks: 'a name without a stored definition is an error that changes nothing',
  },
  {
    id: 'pass a rebuild that leaves duplicates',
    area: 'collection commands',
    file: 'tools/commands/collection/maintain.ts',
    before: ' + duplicates.length + invalid.length + unbuilt.length',
    after: ' + unbuilt.length',
    breaks: 'a check or rebuild fails while duplicates or invalid records remain',
  },
]
