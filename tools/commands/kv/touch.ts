/** `flotilla touch KEY --ttl S`: sets a key's TTL without changing its value or revision. */
import type { Command } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import {
  CliError,
  type Column,
  EXIT,
  type JsonKey,
  jsonKey,
  keyArgument,
  parseResponse,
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
      const ifRevision =
        flags.ifRevision === undefined
          ? undefined
          : parseWhole('--if-revision', flags.ifRevision, 0, Number.MAX_SAFE_INTEGER)
      return withSession(registry, command, (session) => touch(session, key, ttl, ifRevision))
    })
}

/** Parses `--ttl`. Throws UsageError if it is invalid. */
export function ttlOf(text: string): number {
  return parseWhole('--ttl', text, 1, LIMITS.ttlSecondsMax)
}

async function touch(session: Session, key: Uint8Array, ttl: number, ifRevision: number | undefined): Promise<void> {
  const op = { op: 'touch', key: Buffer.from(key).toString('base64'), keyEncoding: 'base64', ttl, ifRevision }
  const { body } = await session.client.send({
    method: 'POST',
    path: '/batch',
    headers: { 'Content-Type': 'application/json' },
    // In an atomic batch, a failed condition fails the whole request, which produces the right exit code.
    body: Buffer.from(JSON.stringify({ ops: [op], atomic: true }), 'utf8'),
  })
  const { results } = parseResponse<{ readonly results: readonly { readonly found?: boolean }[] }>(
    body.toString('utf8'),
  )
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
