/** `flotilla touch KEY --ttl S`: another lifetime for a key, whose value and revision stay as they are. */
import type { Command } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import {
  CliError,
  type Column,
  EXIT,
  type JsonKey,
  jsonKey,
  keyArgument,
  parseAnswer,
  parseWhole,
  type Session,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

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
    .description('give a key another lifetime; its value stays')
    .argument('<key>', 'the key as text')
    .requiredOption('--ttl <seconds>', 'how long the key has from now on')
    .option('--if-revision <n>', 'only when the key has this revision')
    .option('--key-base64', 'the key is given as base64')
    .addHelpText(
      'after',
      examples(
        'flotilla touch session:42 --ttl 1800',
        'flotilla touch lock --ttl 30 --if-revision 7   exit code 4 when somebody else has it',
      ),
    )
    .action((text: string, flags: TouchFlags, command: Command) => {
      const key = keyArgument(text, flags.keyBase64 === true)
      const ttl = ttlOf(flags.ttl)
      const ifRevision =
        flags.ifRevision === undefined
          ? undefined
          : parseWhole('--if-revision', flags.ifRevision, 0, Number.MAX_SAFE_INTEGER)
      return withSession(registry, command, (session) => touch(session, key, ttl, ifRevision))
    })
}

/** The value of `--ttl`. Throws UsageError when that is none. */
export function ttlOf(text: string): number {
  return parseWhole('--ttl', text, 1, LIMITS.ttlSecondsMax)
}

async function touch(session: Session, key: Uint8Array, ttl: number, ifRevision: number | undefined): Promise<void> {
  const op = { op: 'touch', key: Buffer.from(key).toString('base64'), keyEncoding: 'base64', ttl, ifRevision }
  const { body } = await session.client.send({
    method: 'POST',
    path: '/batch',
    headers: { 'Content-Type': 'application/json' },
    // Atomic, so that a condition that does not hold is an answer by itself.
    body: Buffer.from(JSON.stringify({ ops: [op], atomic: true }), 'utf8'),
  })
  const { results } = parseAnswer<{ readonly results: readonly { readonly found?: boolean }[] }>(body.toString('utf8'))
  if (results[0]?.found !== true) throw new CliError(EXIT.notFound, 'KEY_NOT_FOUND', 'the key does not exist')
  const touched = { ...jsonKey(key), expiresIn: ttl }
  await session.print({
    document: touched,
    items: [touched],
    columns: COLUMNS,
    table: () => `expires in ${ttl} s`,
    raw: body,
  })
}
