/** `flotilla increment KEY [DELTA]`: atomically adds to an integer and prints the result. */
import type { Command } from 'commander'
import { assert, bytesToLatin1 } from '../../../src/base/index.ts'
import { type Column, callData, type JsonKey, jsonKey, keyArgument, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { ttlOf } from './touch.ts'

interface IncrementFlags {
  readonly ttl?: string
  readonly min?: string
  readonly max?: string
  readonly keyBase64?: true
}

interface Incremented extends JsonKey {
  readonly value: number
  readonly revision: number
}

const COLUMNS: readonly Column<Incremented>[] = [
  { name: 'key', value: (row) => row.key },
  { name: 'keyEncoding', value: (row) => row.keyEncoding ?? 'utf8' },
  { name: 'value', value: (row) => row.value },
  { name: 'revision', value: (row) => row.revision },
]

export function addIncrement(parent: Command, registry: Registry): void {
  parent
    .command('increment')
    .description('atomically add to an integer and print the result')
    .argument('<key>', 'key to update; a missing key counts as 0')
    .argument('[delta]', 'integer to add (default: 1)')
    .option('--min <n>', 'fail if the result would be lower')
    .option('--max <n>', 'fail if the result would be higher')
    .option('--ttl <seconds>', 'expire the key after this many seconds, unless it has a TTL')
    .option('--key-base64', 'decode the key from base64')
    .addHelpText(
      'after',
      examples(
        'flotilla increment visits',
        'flotilla increment rate:ada --ttl 60 --max 100   exit code 4 above the limit',
        'flotilla increment --min 0 -- stock -2',
      ),
    )
    .action((text: string, delta: string | undefined, flags: IncrementFlags, command: Command) => {
      const key = keyArgument(text, flags.keyBase64 === true)
      const op = {
        kind: 'increment',
        key: bytesToLatin1(key),
        condition: { kind: 'none' },
        delta: integerOf('delta', delta) ?? 1,
        min: integerOf('--min', flags.min),
        max: integerOf('--max', flags.max),
        ttlSeconds: flags.ttl === undefined ? undefined : ttlOf(flags.ttl),
      } as const
      if (op.min !== undefined && op.max !== undefined && op.min > op.max)
        throw new UsageError('--min must not exceed --max')
      return withSession(registry, command, async (session) => {
        // Unlike `increment`, a batch also returns the revision.
        const {
          result: [result],
          raw,
        } = await callData(session.client, (data, call) => data.batch([op], true, call))
        assert(
          result?.ok === true && result.number !== undefined && result.revision !== undefined,
          'an atomic batch returns its results',
        )
        const row = { ...jsonKey(key), value: result.number, revision: result.revision }
        await session.print({ document: row, items: [row], columns: COLUMNS, table: () => `${row.value}`, raw })
      })
    })
}

function integerOf(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  if (/^[-+]?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  throw new UsageError(`${name} must be an integer of magnitude below 2^53, but is ${JSON.stringify(text)}`)
}
