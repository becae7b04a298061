/** `flotilla collection add-index` and `drop-index`. */
import type { Key } from '../../../shard-map/index.ts'
import { parseExactJson, parseJson } from '../../../src/base/index.ts'
import type { Client, RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import {
  Collection,
  fieldOf,
  type Index,
  parseRecord,
  RECORDS,
  typeOfWrapper,
} from '../../../src/recipes/collection/index.ts'
import {
  CliError,
  displayKey,
  EXIT,
  printable,
  type Session,
  shellOperands,
  shellWord,
  UsageError,
  write,
} from '../../cli/index.ts'
import { collectionCommand } from '../../transfer/collections/rebuild-warning.ts'
import { idsOf, printSummary, withClient, withProgress } from './connection.ts'
import { jsonName, rejectPartitioned, requireCollection, writableCollection } from './definitions.ts'

export interface IndexFlags {
  readonly unique?: true
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: string
  readonly types?: string
}

export async function addIndex(
  session: Session,
  fullName: Key,
  index: string,
  fields: readonly string[],
  { unique, multiEntry, ignoreCase, defaults, types }: IndexFlags,
): Promise<void> {
  // Such an index would be built without an error, and stay empty.
  if (fields.some((field) => field.includes(',')))
    throw new UsageError('fields must be separated by spaces, not commas')
  const declaration = {
    fields,
    ...(unique && { unique }),
    ...(multiEntry && { multiEntry }),
    ...(ignoreCase && { ignoreCase }),
    ...(defaults !== undefined && { defaults: parseMap<'defaults'>('--defaults', defaults, '{"priority": 2}') }),
    ...(types !== undefined && { types: parseMap<'types'>('--types', types, '{"placedAt": "time"}') }),
  }
  for (const field of fields) if (!Object.hasOwn(declaration.types ?? {}, field)) rejectWrapperPath(field)
  const target = await writableCollection(session, fullName)
  const absent = await withClient(session, target, undefined, async (client, options) => {
    const collection = new Collection(client, target.name, { indexes: { [index]: declaration } })
    try {
      await withProgress(session, 'indexed', (progress) => collection.build({ ...options, ...progress }))
    } catch (error) {
      throw error instanceof FlotillaError && idsOf(error).length > 0 ? notBuilt(error, fullName, index) : error
    }
    return await absentFields(client, target.name, fields, options)
  })
  if (absent.length > 0) {
    const text = `no record has the field ${absent.map((field) => JSON.stringify(field)).join(' or ')}`
    const drop = session.suggest(dropCommand(fullName, index))
    await write(session.context.stderr, `warning: ${printable(text)}; if it is misspelt, run:\n  ${drop}\n`)
  }
  const subject = `the ${target.isNew ? 'new ' : ''}collection ${displayKey(fullName)}`
  await printSummary(
    session,
    { ...jsonName(fullName), index, ready: true, ...(absent.length > 0 && { absentFields: absent }) },
    `the index ${index} of ${subject} is ready`,
  )
}

export async function dropIndex(session: Session, fullName: Key, index: string): Promise<void> {
  const stored = await requireCollection(session, fullName)
  await rejectPartitioned(session, fullName, stored)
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
function parseMap<Option extends 'defaults' | 'types'>(
  flag: `--${Option}`,
  text: string,
  example: string,
): NonNullable<Index[Option]> {
  if (text.trimStart().startsWith('{') && parseJson(text) !== undefined)
    return parseExactJson(text) as NonNullable<Index[Option]>
  throw new UsageError(`${flag} must be a JSON object, such as '${example}'`)
}

/** The position of the first wrapper in a path, or -1. */
function wrapperIn(field: string): number {
  return field.split('.').findIndex((name, i) => i > 0 && typeOfWrapper(name) !== undefined)
}

/** Whether `add-index` can add this stored index again. */
export function canAdd({ fields, types = {} }: Index): boolean {
  return fields.every((field) => !field.includes(',') && (Object.hasOwn(types, field) || wrapperIn(field) < 0))
}

/** The text in a wrapper of MongoDB does not sort by its value. */
function rejectWrapperPath(field: string): void {
  const names = field.split('.')
  const at = wrapperIn(field)
  if (at < 0) return
  const outer = names.slice(0, at).join('.')
  const types = (path: string, type: unknown): string => `--types ${shellWord(JSON.stringify({ [path]: type }))}`
  throw new UsageError(
    printable(
      `${field} lies in a wrapper of MongoDB, and would sort as text; index the field ${outer} with ` +
        `${types(outer, typeOfWrapper(names[at]))}, or keep the text with ${types(field, 'string')}`,
    ),
  )
}

/** The fields that no record has, unless there is no record. It reads until it has met each. */
async function absentFields(
  client: Client,
  name: string,
  fields: readonly string[],
  options: RequestOptions,
): Promise<readonly string[]> {
  let absent: readonly string[] | undefined
  for await (const { value } of client.scan({ ...options, prefix: name + RECORDS })) {
    const record = parseRecord(value)
    absent = (absent ?? fields).filter((field) => fieldOf(record, field) === undefined)
    if (absent.length === 0) break
  }
  return absent ?? []
}

function notBuilt(error: FlotillaError, fullName: Key, index: string): CliError {
  const next = [
    `${collectionCommand('check', fullName)}    list the records and their faults`,
    `${dropCommand(fullName, index)}    remove the unbuilt index`,
  ]
  const hint = 'correct or delete these records, and run the command again'
  return new CliError(EXIT.precondition, error.code, printable(error.message), next, hint, error.reason)
}

export function dropCommand(fullName: Key, index: string): string {
  return `${collectionCommand('drop-index', fullName)} ${shellOperands(index)}`
}

/** The command that adds a stored index again. */
export function addCommand(
  fullName: Key,
  { name, fields, unique, multiEntry, ignoreCase, defaults, types }: Index,
): string {
  return [
    collectionCommand('add-index', fullName),
    unique && '--unique',
    multiEntry && '--multi-entry',
    ignoreCase && '--ignore-case',
    defaults && `--defaults ${shellWord(JSON.stringify(defaults))}`,
    types && `--types ${shellWord(JSON.stringify(types))}`,
    shellOperands(name, ...fields),
  ]
    .filter(Boolean)
    .join(' ')
}
