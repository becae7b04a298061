/** `flotilla put KEY VALUE|-`: writes a value, with an optional condition and TTL. */
import type { Readable } from 'node:stream'
import type { Command } from 'commander'
import { bytesToLatin1, LIMITS } from '../../../src/base/index.ts'
import type { Operation } from '../../../src/client/index.ts'
import { type Column, callData, type JsonKey, jsonKey, keyArgument, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { conditionOf, ttlOf } from './touch.ts'

interface PutFlags {
  readonly keyBase64?: true
  readonly ifRevision?: string
  readonly ifAbsent?: true
  readonly ttl?: string
  readonly keepTtl?: true
}

interface Written extends JsonKey {
  readonly revision: number
  readonly expiresIn?: number
}

export function addPut(parent: Command, registry: Registry): void {
  parent
    .command('put')
    .description('store a value under a key')
    .argument('<key>', 'key to write')
    .argument('<value>', 'value, or - to read it from standard input')
    .option('--if-revision <n>', 'write only if the key has this revision (0: does not exist)')
    .option('--if-absent', 'write only if the key does not exist')
    .option('--ttl <seconds>', 'expire the key after this many seconds')
    .option('--keep-ttl', 'keep the existing TTL instead of removing it')
    .option('--key-base64', 'decode the key from base64')
    .addHelpText(
      'after',
      examples(
        'flotilla put greeting hello',
        'flotilla put photo - < photo.jpg',
        'flotilla put lock me --if-absent        exit code 4 when it exists',
        'flotilla put greeting hi --if-revision 7',
        'flotilla put session:42 ann --ttl 1800',
        'flotilla put -- -key -value             arguments that start with a dash',
      ),
    )
    .action((key: string, value: string, flags: PutFlags, command: Command) => {
      const keyBytes = keyArgument(key, flags.keyBase64 === true)
      if (flags.ifRevision !== undefined && flags.ifAbsent === true)
        throw new UsageError('--if-revision and --if-absent cannot be used together')
      const condition = conditionOf(flags.ifAbsent === true ? '0' : flags.ifRevision)
      const ttl = flags.ttl === undefined ? undefined : ttlOf(flags.ttl)
      const keepTtl = flags.keepTtl === true
      if (keepTtl && ttl !== undefined) throw new UsageError('--ttl and --keep-ttl cannot be used together')
      return withSession(registry, command, async (session) => {
        const body = value === '-' ? await readValue(registry.context.stdin) : Buffer.from(value, 'utf8')
        await put(session, keyBytes, { value: body, condition, ttlSeconds: ttl, keepTtl })
      })
    })
}

/** Reads at most one byte more than the value limit, so that the gateway rejects an oversized value. */
export async function readValue(stdin: Readable): Promise<Buffer> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of stdin) {
    chunks.push(chunk as Buffer)
    bytes += (chunk as Buffer).length
    if (bytes > LIMITS.valueBytesMax) break
  }
  return Buffer.concat(chunks).subarray(0, LIMITS.valueBytesMax + 1)
}

const COLUMNS: readonly Column<Written>[] = [
  { name: 'key', value: (written) => written.key },
  { name: 'keyEncoding', value: (written) => written.keyEncoding ?? 'utf8' },
  { name: 'revision', value: (written) => written.revision },
]

async function put(session: Session, key: Uint8Array, write: Omit<Operation<'put'>, 'kind' | 'key'>): Promise<void> {
  const { result } = await callData(session.client, (data, call) =>
    data.put({ kind: 'put', key: bytesToLatin1(key), ...write }, call),
  )
  const ttl = write.ttlSeconds
  const expiry = ttl === undefined ? {} : { expiresIn: ttl }
  const written = { ...jsonKey(key), revision: result.revision, ...expiry }
  await session.print({
    document: written,
    items: [written],
    columns: COLUMNS,
    table: () => `stored, revision ${written.revision}${ttl === undefined ? '' : `, expires in ${ttl} s`}`,
    raw: '',
  })
}
