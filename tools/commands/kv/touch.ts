/** `flotilla touch KEY --ttl S`: sets a key's TTL without changing its value or revision. */
import type { Command } from 'commander'
import { bytesToLatin1, LIMITS } from '../../../src/base/index.ts'
import type { Operation } from '../../../src/client/index.ts'
import {
  CliError,
  type Column,
  callData,
  EXIT,
  type JsonKey,
  jsonKey,
  keyArgument,
  parseWhole,
  type Session,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

type Condition = Operation<'touch'>['condition']

interface TouchFlags {
  readonly ttl: string
  readonly ifRevision?: string
  readonly keyBase64?: true
}

interface Touched extends JsonKey {
  readonly expiresIn: number
}

const COLUMNS: readonly Column<Touched>[] = [
  { name: 'key', value: (touched) => touched.key },
  { name: 'keyEncoding', value: (touched) => touched.keyEncoding ?? 'utf8' },
  { name: 'expiresIn', value: (touched) => touched.expiresIn },
]

export function addTouch(parent: Command, registry: Registry): void {
  parent
    .command('touch')
    .description('set the TTL of a key without changing its value')
    .argument('<key>', 'key to update')
    .requiredOption('--ttl <seconds>', 'expire the key this many seconds from now')
    .option('--if-revision <n>', 'update only if the key has this revision')
    .option('--key-base64', 'decode the key from base64')
    .addHelpText(
      'after',
      examples(
        'flotilla touch session:42 --ttl 1800',
        'flotilla touch lock --ttl 30 --if-revision 7   exit code 4 if the key has changed',
      ),
    )
    .action((text: string, flags: TouchFlags, command: Command) => {
      const key = keyArgument(text, flags.keyBase64 === true)
      const ttl = ttlOf(flags.ttl)
      const condition = conditionOf(flags.ifRevision, { kind: 'revision', revision: 0 })
      return withSession(registry, command, (session) => touch(session, key, ttl, condition))
    })
}

/** Parses `--ttl`. Throws UsageError if it is invalid. */
export function ttlOf(text: string): number {
  return parseWhole('--ttl', text, 1, LIMITS.ttlSecondsMax)
}

/** Parses `--if-revision`, where 0 stands for `absent`. Throws UsageError if it is invalid. */
export function conditionOf(text: string | undefined, absent: Condition = { kind: 'absent' }): Condition {
  if (text === undefined) return { kind: 'none' }
  const revision = parseWhole('--if-revision', text, 0, Number.MAX_SAFE_INTEGER)
  return revision === 0 ? absent : { kind: 'revision', revision }
}

async function touch(session: Session, key: Uint8Array, ttl: number, condition: Condition): Promise<void> {
  const operation = { kind: 'touch', key: bytesToLatin1(key), ttlSeconds: ttl, condition } as const
  const {
    result: [result],
    raw,
  } = await callData(session.client, (data, call) => data.batch([operation], true, call))
  if (result?.ok !== true || result.found !== true)
    throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'the key does not exist')
  const touched = { ...jsonKey(key), expiresIn: ttl }
  await session.print({
    document: touched,
    items: [touched],
    columns: COLUMNS,
    table: () => `expires in ${ttl} s`,
    raw,
  })
}
