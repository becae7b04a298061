/** `flotilla collection add-index` and `drop-index`. */
import type { Key } from '../../../shard-map/index.ts'
import { parseExactJson, parseJson } from '../../../src/base/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import { Collection, type Index } from '../../../src/recipes/collection/index.ts'
import { CliError, displayKey, EXIT, printable, type Session, shellWord, UsageError } from '../../cli/index.ts'
import { collectionCommand } from '../../transfer/collections/rebuild-warning.ts'
import { idsOf, printSummary, withClient, withProgress } from './connection.ts'
import { jsonName, requireCollection, writableCollection } from './definitions.ts'

export interface IndexFlags {
  readonly unique?: true
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: string
}

export async function addIndex(
  session: Session,
  fullName: Key,
  index: string,
  fields: readonly string[],
  { unique, multiEntry, ignoreCase, defaults }: IndexFlags,
): Promise<void> {
  // Such an index would be built without an error, and stay empty.
  if (fields.some((field) => field.includes(',')))
    throw new UsageError('fields must be separated by spaces, not commas')
  const declaration = {
    fields,
    ...(unique && { unique }),
    ...(multiEntry && { multiEntry }),
    ...(ignoreCase && { ignoreCase }),
    ...(defaults !== undefined && { defaults: parseDefaults(defaults) }),
  }
  const target = await writableCollection(session, fullName)
  await withClient(session, target, undefined, async (client, options) => {
    const collection = new Collection(client, target.name, { indexes: { [index]: declaration } })
    try {
      await withProgress(session, 'indexed', (progress) => collection.build({ ...options, ...progress }))
    } catch (error) {
      throw error instanceof FlotillaError && idsOf(error).length > 0 ? notBuilt(error, fullName, index) : error
    }
  })
  const subject = `the ${target.isNew ? 'new ' : ''}collection ${displayKey(fullName)}`
  await printSummary(
    session,
    { ...jsonName(fullName), index, ready: true },
    `the index ${index} of ${subject} is ready`,
  )
}

export async function dropIndex(session: Session, fullName: Key, index: string): Promise<void> {
  const stored = await requireCollection(session, fullName)
  const existed = await withClient(session, stored, dropCommand(fullName, index), (client, options) =>
    new Collection(client, stored.name).dropIndex(index, options),
  )
  const subject = `the collection ${displayKey(fullName)}`
  if (!existed)
    throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', `${subject} has no index ${index}`, ['flotilla collection ls'])
  await printSummary(
    session,
    { ...jsonName(fullName), index, dropped: true },
    `dropped the index ${index} of ${subject}`,
  )
}

/** The collection validates the fields and their values. */
function parseDefaults(text: string): NonNullable<Index['defaults']> {
  if (text.trimStart().startsWith('{') && parseJson(text) !== undefined)
    return parseExactJson(text) as NonNullable<Index['defaults']>
  throw new UsageError(`--defaults must be a JSON object, such as '{"priority": 2}'`)
}

function notBuilt(error: FlotillaError, fullName: Key, index: string): CliError {
  const next = [
    `${collectionCommand('check', fullName)}    list the records and their faults`,
    `${dropCommand(fullName, index)}    remove the unbuilt index`,
  ]
  const hint = 'correct or delete these records, and run the command again'
  return new CliError(EXIT.precondition, error.code, printable(error.message), next, hint, error.reason)
}

function dropCommand(fullName: Key, index: string): string {
  return `${collectionCommand('drop-index', fullName)} ${shellWord(index)}`
}
