/** `flotilla collection create`, `add-index`, `add-total` and `drop-index`, which change the stored definition. */
import type { Key } from '../../../shard-map/index.ts'
import { parseExactJson, parseJson } from '../../../src/base/index.ts'
import type { RequestOptions } from '../../../src/client/index.ts'
import { FlotillaError } from '../../../src/protocol/error-api/index.ts'
import {
  Collection,
  fieldOf,
  type Index,
  parseDefinition,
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
import { idsOf, partitioning, printSummary, withClient, withProgress } from './connection.ts'
import { jsonName, requireCollection, writableCollection } from './definitions.ts'

export interface IndexFlags {
  readonly unique?: true
  readonly multiEntry?: true
  readonly ignoreCase?: true
  readonly defaults?: string
  readonly types?: string
}

export interface TotalFlags {
  readonly sum?: readonly string[]
  readonly per?: string
  readonly types?: string
}

type Types = NonNullable<Index['types']>
type Periods = NonNullable<NonNullable<Index['total']>['per']>
type Declarations = Pick<NonNullable<ConstructorParameters<typeof Collection>[2]>, 'indexes' | 'totals'>

const TYPES_EXAMPLE = '{"placedAt": "time"}'

/** The collection rejects a `partitionBy` that differs from the stored one. */
export async function createCollection(
  session: Session,
  fullName: Key,
  partitionBy: string | undefined,
): Promise<void> {
  const target = { ...(await writableCollection(session, { fullName })), partitionBy }
  await withClient(session, target, undefined, (client, options) =>
    new Collection(client, target.name, partitioning(target)).build(options),
  )
  const subject = `the collection ${displayKey(fullName)}`
  const trait = partitionBy === undefined ? '' : `, partitioned by ${printable(partitionBy)}`
  await printSummary(
    session,
    { ...jsonName(target), ...partitioning(target), created: target.isNew },
    (target.isNew ? `created ${subject}` : `${subject} already exists`) + trait,
  )
}

export async function addIndex(
  session: Session,
  fullName: Key,
  index: string,
  fields: readonly string[],
  { unique, multiEntry, ignoreCase, defaults, types }: IndexFlags,
): Promise<void> {
  const declaration = {
    fields,
    ...(unique && { unique }),
    ...(multiEntry && { multiEntry }),
    ...(ignoreCase && { ignoreCase }),
    ...(defaults !== undefined && {
      defaults: objectOption<NonNullable<Index['defaults']>>('--defaults', defaults, '{"priority": 2}'),
    }),
    ...(types !== undefined && { types: objectOption<Types>('--types', types, TYPES_EXAMPLE) }),
  }
  rejectCommas(fields)
  rejectWrapperPaths(fields, { ...declaration.types })
  await build(session, fullName, 'index', index, fields, { indexes: { [index]: declaration } })
}

export async function addTotal(
  session: Session,
  fullName: Key,
  total: string,
  by: readonly string[],
  { sum = [], per, types }: TotalFlags,
): Promise<void> {
  const declaration = {
    by,
    sum,
    ...(per !== undefined && { per: objectOption<Periods>('--per', per, '{"at": "day"}') }),
    ...(types !== undefined && { types: objectOption<Types>('--types', types, TYPES_EXAMPLE) }),
  }
  const fields = [...new Set([...by, ...sum])]
  rejectCommas(fields)
  rejectWrapperPaths(by, { ...declaration.per, ...declaration.types })
  await build(session, fullName, 'total', total, fields, { totals: { [total]: declaration } })
}

/** Adds and builds the one index or total of `declarations`, which uses `fields`. */
async function build(
  session: Session,
  fullName: Key,
  kind: 'index' | 'total',
  name: string,
  fields: readonly string[],
  declarations: Declarations,
): Promise<void> {
  const target = await writableCollection(session, { fullName })
  const absent = await withClient(session, target, undefined, async (client, options) => {
    const collection = new Collection(client, target.name, { ...declarations, ...partitioning(target) })
    const done = kind === 'index' ? 'indexed' : 'counted'
    try {
      await withProgress(session, done, (progress) => collection.build({ ...options, ...progress }))
    } catch (error) {
      throw error instanceof FlotillaError && idsOf(error).length > 0 ? notBuilt(error, fullName, kind, name) : error
    }
    return await absentFields(collection, fields, options)
  })
  if (absent.length > 0) {
    const text = `no record has the field ${absent.map((field) => JSON.stringify(field)).join(' or ')}`
    const drop = session.suggest(dropCommand(fullName, name))
    await write(session.context.stderr, `warning: ${printable(text)}; if it is misspelt, run:\n  ${drop}\n`)
  }
  const subject = `the ${target.isNew ? 'new ' : ''}collection ${displayKey(fullName)}`
  await printSummary(
    session,
    { ...jsonName(target), [kind]: name, ready: true, ...(absent.length > 0 && { absentFields: absent }) },
    `the ${kind} ${name} of ${subject} is ready`,
  )
}

export async function dropIndex(session: Session, fullName: Key, index: string): Promise<void> {
  const stored = await requireCollection(session, { fullName })
  const kind = await withClient(session, stored, dropCommand(fullName, index), async (client, options) => {
    const { indexes, dropping = [] } = parseDefinition(stored.definition, stored.name)
    const existed = await new Collection(client, stored.name, partitioning(stored)).dropIndex(index, options)
    if (existed) return indexes.some(({ name, total }) => name === index && total) ? 'total' : 'index'
    // This call has completed an interrupted one.
    return dropping.some(({ name }) => name === index) ? 'index or total' : undefined
  })
  const subject = `the collection ${displayKey(fullName)}`
  if (kind === undefined) {
    const message = `${subject} has no index or total ${index}`
    throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', message, ['flotilla collection ls'])
  }
  await printSummary(
    session,
    { ...jsonName(stored), index, dropped: true },
    `dropped the ${kind} ${index} of ${subject}`,
  )
}

/** The collection validates the fields and their values. */
export function objectOption<Fields extends object>(flag: string, text: string, example: string): Fields {
  if (text.trimStart().startsWith('{') && parseJson(text) !== undefined) return parseExactJson(text) as Fields
  throw new UsageError(`${flag} must be a JSON object, such as '${example}'`)
}

/** The build would succeed, and find such a field in no record. */
function rejectCommas(fields: readonly string[]): void {
  if (fields.some((field) => field.includes(',')))
    throw new UsageError('fields must be separated by spaces, not commas')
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
function rejectWrapperPaths(fields: readonly string[], typed: object): void {
  const field = fields.find((each) => !Object.hasOwn(typed, each) && wrapperIn(each) >= 0)
  if (field === undefined) return
  const names = field.split('.')
  const at = wrapperIn(field)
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
  collection: Pick<Collection, 'scan'>,
  fields: readonly string[],
  options: RequestOptions,
): Promise<readonly string[]> {
  let absent: readonly string[] | undefined
  for await (const { value } of collection.scan({ ...options, onInvalid: 'skip' })) {
    absent = (absent ?? fields).filter((field) => fieldOf(value, field) === undefined)
    if (absent.length === 0) break
  }
  return absent ?? []
}

function notBuilt(error: FlotillaError, fullName: Key, kind: string, index: string): CliError {
  const next = [
    `${collectionCommand('check', fullName)}    list the records and their faults`,
    `${dropCommand(fullName, index)}    remove the unbuilt ${kind}`,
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
