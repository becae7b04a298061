/** `flotilla debug profile|bundle`: downloads a profile or support bundle from the store at the endpoint. */
import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import type { ClientResponse, Session } from '../../cli/index.ts'
import { CliError, EXIT, fileError, formatDetails, parseWhole, UsageError, write } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

const KINDS = ['cpu', 'heap'] as const
const SECONDS_MAX = 60
const SECONDS_DEFAULT = { cpu: 10, heap: 5 } as const
/** Time allowed for producing the file after sampling ends. */
const EXTRA_MS = 30_000

interface FileFlags {
  readonly file?: string
}

interface Written {
  readonly file: string
  readonly bytes: number
}

export function addDebugFiles(debug: Command, registry: Registry): void {
  debug
    .command('profile')
    .description('record a CPU or heap allocation profile of a store')
    .argument('<kind>', KINDS.join(' or '))
    .option('--seconds <n>', `sampling time, from 1 to ${SECONDS_MAX}`)
    .option('--file <path>', 'output file, or - for standard output')
    .addHelpText(
      'after',
      `${examples(
        'flotilla debug profile cpu',
        'flotilla debug profile cpu --seconds 30 --file s1.cpuprofile',
        'flotilla debug profile heap -e http://127.0.0.1:8081',
      )}\n\nOpen the file in the developer tools of a browser: Performance, or Memory for heap.`,
    )
    .action((kind: string, flags: FileFlags & { readonly seconds?: string }, command: Command) => {
      const known = KINDS.find((each) => each === kind)
      if (known === undefined)
        throw new UsageError(`the profile kind must be ${KINDS.join(' or ')}, but is ${JSON.stringify(kind)}`)
      const seconds =
        flags.seconds === undefined ? SECONDS_DEFAULT[known] : parseWhole('--seconds', flags.seconds, 1, SECONDS_MAX)
      return withSession(registry, command, (session) =>
        fetchFile(session, `/debug/profile/${known}?seconds=${seconds}`, seconds * 1000, flags.file),
      )
    })
  debug
    .command('bundle')
    .description('download a support bundle: configuration, metrics, events and replica state')
    .option('--file <path>', 'output file, or - for standard output')
    .addHelpText(
      'after',
      `${examples(
        'flotilla debug bundle',
        'flotilla debug bundle -e http://127.0.0.1:8081 --file s2.tar.gz',
      )}\n\nThe bundle omits secrets, keys and values. It contains host names and addresses, so review it before sharing.`,
    )
    .action((flags: FileFlags, command: Command) =>
      withSession(registry, command, (session) => fetchFile(session, '/debug/bundle', 0, flags.file)),
    )
}

async function fetchFile(
  session: Session,
  path: string,
  samplingMs: number,
  wanted: string | undefined,
): Promise<void> {
  const response = await session.client.send({ method: 'GET', path, extraMs: samplingMs + EXTRA_MS })
  if (wanted === '-') {
    await write(session.context.stdout, response.body)
    return
  }
  const file = wanted ?? nameOf(response)
  try {
    // Overwrite only a file that the user named, because an earlier capture may still be needed.
    await writeFile(file, response.body, { flag: wanted === undefined ? 'wx' : 'w' })
  } catch (error) {
    throw fileError('written', file, error, ['--file PATH'])
  }
  const written: Written = { file, bytes: response.body.length }
  await session.print({
    document: written,
    items: [written],
    columns: [
      { name: 'file', value: ({ file }) => file },
      { name: 'bytes', value: ({ bytes }) => bytes, align: 'right' },
    ],
    table: () =>
      formatDetails([
        ['file', file],
        ['bytes', String(written.bytes)],
      ]),
    raw: `${file}\n`,
  })
}

/** Returns the file name suggested by the gateway. Only plain names are accepted, to prevent path traversal. */
function nameOf({ headers }: ClientResponse): string {
  const name = /filename="([A-Za-z0-9._-]{1,200})"/.exec(headers['content-disposition'] ?? '')?.[1]
  if (name === undefined || name.startsWith('.'))
    throw new CliError(EXIT.failed, 'UNAVAILABLE', 'the gateway did not return a valid file name', ['--file PATH'])
  return name
}
