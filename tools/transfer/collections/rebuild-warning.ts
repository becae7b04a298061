/** Tells the user how to repair the collections whose indexes a restore or an import changes or may leave inconsistent. */
import type { Key } from '../../../shard-map/index.ts'
import { latin1ToBytes } from '../../../src/base/index.ts'
import { displayKey, isEscaped, jsonKey, type Session, shellWord, write } from '../../cli/index.ts'
import { keyToBase64 } from '../keys.ts'

export interface Rebuild {
  readonly name: string
  /** Present if the name is not UTF-8. */
  readonly keyEncoding?: 'base64'
  /** Safe to paste into a shell. */
  readonly command: string
}

/** How the stored indexes of a collection will differ from those that its application relies on. */
export interface IndexChange {
  readonly name: Key
  /** The indexes that will be missing or not ready. */
  readonly toBuild: readonly string[]
  /** The indexes that only the backup or the imported file has. */
  readonly toDrop: readonly string[]
  /** Present if the records get no definition, although the backup has one under this prefix. */
  readonly wholePrefix?: Key
}

export type ChangedIndexes = Omit<Rebuild, 'command'> & Pick<IndexChange, 'toBuild' | 'toDrop'>

export function collectionCommand(
  action: 'check' | 'rebuild' | 'create' | 'add-index' | 'drop-index',
  name: Key,
): string {
  return `flotilla collection ${action} ${nameArgument(name)}`
}

/** Quotes neither make control characters safe for a terminal, nor keep a word from being read as an option. */
export function nameArgument(name: Key): string {
  const isPlain = !isEscaped(name) && !name.startsWith('-')
  return isPlain ? shellWord(jsonKey(latin1ToBytes(name)).key) : `--key-base64 ${keyToBase64(name)}`
}

/** Returns the entries of `inconsistentCollections` in the JSON output. */
export async function warnAboutCollections(
  session: Pick<Session, 'context' | 'suggest'>,
  work: 'restore' | 'import',
  names: readonly Key[],
): Promise<Rebuild[]> {
  const rebuilds: Rebuild[] = []
  for (const name of names) {
    const { key, keyEncoding } = jsonKey(latin1ToBytes(name))
    const command = session.suggest(collectionCommand('rebuild', name))
    const text = `this ${work} can leave the indexes of the collection ${displayKey(name)} inconsistent, and its totals not ready; afterwards, run:`
    await write(session.context.stderr, `warning: ${text}\n  ${command}\n`)
    rebuilds.push({ name: key, ...(keyEncoding && { keyEncoding }), command })
  }
  return rebuilds
}

/** Returns the entries of `changedIndexes` in the JSON output. The names of indexes are safe for a terminal. */
export async function warnAboutIndexes(
  session: Pick<Session, 'context'>,
  work: 'restore' | 'import',
  changes: readonly IndexChange[],
): Promise<ChangedIndexes[]> {
  const warn = (text: string, remedy: string) =>
    write(session.context.stderr, `warning: this ${work} ${text}\n  ${remedy}\n`)
  const build = 'call build() in the application before its writers resume'
  const entries: ChangedIndexes[] = []
  for (const { name, toBuild, toDrop, wholePrefix } of changes) {
    const collection = `the collection ${displayKey(name)}`
    if (toDrop.length > 0)
      await warn(
        `brings back indexes of ${collection}: ${toDrop.join(', ')}`,
        `they can reject writes; to remove them again, call ${toDrop.map((index) => `dropIndex('${index}')`).join(', ')}`,
      )
    if (wholePrefix !== undefined)
      await warn(
        `writes records of ${collection} without its definition and indexes: ${toBuild.join(', ')}`,
        `restore the prefix ${displayKey(wholePrefix)} instead, or ${build}`,
      )
    else if (toBuild.length > 0)
      await warn(
        `removes indexes of ${collection}, or leaves them unbuilt: ${toBuild.join(', ')}`,
        `${build}; until then, queries on them fail and unique ones accept duplicates`,
      )
    const { key, keyEncoding } = jsonKey(latin1ToBytes(name))
    entries.push({ name: key, ...(keyEncoding && { keyEncoding }), toBuild, toDrop })
  }
  return entries
}
