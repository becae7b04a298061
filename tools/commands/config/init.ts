/**
 * `flotilla init [FILE]`: generates a commented configuration file for `flotilla start`. Runs offline, and leaves all
 * validation to the configuration schema.
 */

import { closeSync, openSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type Command, Option } from 'commander'
import { PRIVATE_FILE } from '../../../src/base/index.ts'
import type { Composed, Config } from '../../../src/config/index.ts'
import { configurationError } from '../../cli/configuration-error.ts'
import {
  CliError,
  type Column,
  EXIT,
  fileError,
  outputFormat,
  printResult,
  shellPath,
  UsageError,
  write,
} from '../../cli/index.ts'
import { examples, type Registry } from '../registry.ts'
import type { OtherMembers } from './init-members.ts'
import { COMMENTS, HEADING, type InitFlags, textsOf, withFlagNames } from './init-settings.ts'

const FILE_DEFAULT = 'flotilla.yaml'

/** The most commonly edited settings, which are written even if they have their default values. */
const ALWAYS = [
  'cluster.id',
  'cluster.bootstrap.stores',
  'cluster.bootstrap.replicas',
  'cluster.bootstrap.shards',
  'store.id',
  'store.dir',
  'store.labels',
  'transport.servers',
  'transport.embedded',
  'gateway.listen',
]

interface Initialized {
  readonly file: string
  /** False in a dry run. */
  readonly written: boolean
  /** True if the file contains secrets. */
  readonly secret: boolean
  readonly store: string
  readonly address: string
  readonly warnings: readonly string[]
  /** The command that starts this store. */
  readonly next: string
  /** The commands that generate the files of the other initial members. */
  readonly others: readonly string[]
  /** The secrets and per-store values that those commands lack. */
  readonly notes: readonly string[]
  /** The file's content. Present only in a dry run. */
  readonly content?: string
}

const COLUMNS: readonly Column<Initialized>[] = [
  { name: 'file', value: ({ file }) => file },
  { name: 'written', value: ({ written }) => written },
  { name: 'secret', value: ({ secret }) => secret },
  { name: 'store', value: ({ store }) => store },
  { name: 'address', value: ({ address }) => address },
  { name: 'warnings', value: ({ warnings }) => warnings.join('; ') },
  { name: 'next', value: ({ next }) => next },
  { name: 'others', value: ({ others }) => others.join('; ') },
  { name: 'notes', value: ({ notes }) => notes.join(' ') },
]

export function addInit(parent: Command, registry: Registry): void {
  const repeated = (word: string, words: string[]): string[] => [...words, word]
  parent
    .command('init')
    .description('write a configuration file for flotilla start')
    .argument('[file]', `output file (default: ${FILE_DEFAULT})`)
    .option('-c, --config <file>', 'output file, as an alternative to the argument')
    .option('--force', 'overwrite an existing file')
    .option('--dry-run', 'print the configuration without writing it')
    .option('--id <id>', 'store id', 's1')
    .option('--dir <path>', 'data directory (default: ./data/ID)')
    .option('--label <name=value>', 'store label, such as host=a or zone=z1; may be repeated', repeated, [])
    .option('--cluster <id>', 'cluster id (default: dev)')
    .option('--join', 'join an existing cluster, and never bootstrap one')
    .option('--bootstrap <ids>', 'initial members, separated by commas (default: only this store)')
    .option('--replicas <n>', 'replication factor (default: 3, or the number of initial members if lower)')
    .option('--shards <n>', 'initial shard count (default: 8)')
    .option('--nats <urls>', 'NATS servers, separated by commas (default: nats://127.0.0.1:4222)')
    .option('--embedded <when>', 'run an embedded NATS server: auto, true or false (default: auto)')
    .option('--credentials-from <file>', "copy the broker credentials from another store's file")
    .option('--listen <host:port>', 'gateway address (default: 127.0.0.1:8080)')
    .option('--token-hash <hash>', 'hash of an admin token, from flotilla token new')
    .option('--allow-anonymous', 'allow full access without a token')
    .option('--set <key=value>', 'set any other setting; may be repeated', repeated, [])
    .addOption(new Option('--hosts <hosts>').hideHelp())
    .on('option:hosts', () => {
      throw new UsageError(
        'init describes one store; for several hosts, run flotilla cluster init --hosts A,B,C --out DIR',
      )
    })
    .addHelpText(
      'after',
      `${examples(
        'flotilla init                                                          one store on this machine',
        'flotilla init --bootstrap s1,s2,s3                                     the first of three',
        'flotilla init s2.yaml --id s2 --bootstrap s1,s2,s3 --listen 127.0.0.1:8081',
        'flotilla init s4.yaml --id s4 --join --listen 127.0.0.1:8083           a store for an existing cluster',
        'flotilla init -c /etc/flotilla.yaml --cluster production --bootstrap s1,s2,s3 --nats nats://10.0.0.1:4222 \\',
        '  --embedded false --listen 10.0.0.1:8080 --token-hash sha256:... --label zone=z1 --dir /var/lib/flotilla',
        'flotilla init --dry-run -o raw',
      )}\n\nAn existing file is overwritten only with --force. The file is readable only by its owner.\nWith --token-hash, an embedded broker gets a generated transport.token, which every other store needs too.\nFor a whole cluster with TLS, use flotilla cluster init --hosts A,B,C --out DIR.`,
    )
    .action((file: string | undefined, flags: InitFlags, command: Command) => init(file, flags, command, registry))
}

interface NewFile {
  readonly file: string
  readonly text: string
  readonly overwrite: boolean
}

/**
 * Writes a file without leaving partial content on failure. An existing file is replaced atomically, on request only.
 *
 * Throws CliError if the file cannot be written, or exists and `overwrite` is false.
 */
function writeNewFile({ file, text, overwrite }: NewFile): void {
  try {
    if (!overwrite) {
      createExclusively(file, text)
      return
    }
    const target = resolveLinks(file)
    if (isDevice(target)) {
      writeFileSync(target, text)
      return
    }
    const temporary = path.join(path.dirname(target), `.${path.basename(target)}.${process.pid}`)
    createExclusively(temporary, text)
    try {
      renameSync(temporary, target)
    } finally {
      rmSync(temporary, { force: true })
    }
  } catch (error) {
    throw writeError(file, error as NodeJS.ErrnoException)
  }
}

/** Fails if the file exists. */
function createExclusively(file: string, text: string): void {
  const descriptor = openSync(file, 'wx', PRIVATE_FILE)
  try {
    writeFileSync(descriptor, text)
  } catch (error) {
    // A partial file would block the next attempt.
    rmSync(file, { force: true })
    throw error
  } finally {
    closeSync(descriptor)
  }
}

/** Devices and pipes, such as `/dev/stdout`, are written in place. Replacing them would break other programs. */
function isDevice(file: string): boolean {
  const status = statSync(file, { throwIfNoEntry: false })
  return status !== undefined && !status.isFile() && !status.isDirectory()
}

/** Resolves symbolic links, so that overwriting replaces the target and preserves the link. */
function resolveLinks(file: string): string {
  try {
    return realpathSync(file)
  } catch {
    // The path is missing or inaccessible. The write will report any error.
    return file
  }
}

function writeError(file: string, error: NodeJS.ErrnoException): Error {
  const failed = (code: string, sentence: string, next: readonly string[] = []): CliError =>
    new CliError(EXIT.failed, code, sentence, next)
  switch (error.code) {
    case 'EEXIST':
      return failed('INVALID_ARGUMENT', `${file} already exists and was not changed`, [
        `flotilla config validate ${shellPath(file)}`,
        'flotilla init OTHER_FILE',
        'flotilla init --force',
      ])
    case 'ENOENT':
    case 'ENOTDIR':
      return failed('INVALID_ARGUMENT', `directory ${path.dirname(file)} does not exist`, [
        `mkdir -p ${shellPath(path.dirname(file))}`,
      ])
    case 'EISDIR':
      return failed('INVALID_ARGUMENT', `${file} is a directory`, [
        `flotilla init ${shellPath(path.join(file, 'flotilla.yaml'))}`,
      ])
    default:
      return fileError('written', file, error)
  }
}

async function init(
  argument: string | undefined,
  flags: InitFlags,
  command: Command,
  { context }: Registry,
): Promise<void> {
  const format = outputFormat(command.optsWithGlobals(), context, 'json')
  const file = fileOf(argument, flags.config)
  const program = context.self.command
  // Imported lazily to keep other commands fast.
  const { composeFile } = await import('../../../src/config/index.ts')
  const { otherMembers } = await import('./init-members.ts')
  const { addedCredentials } = await import('./init-credentials.ts')
  const credentials = addedCredentials(flags, file)
  const composed = composeFile({
    flags: { ...credentials, ...textsOf(flags) },
    always: ALWAYS.filter((name) => !(flags.join && name.startsWith('cluster.bootstrap.'))),
    heading: HEADING,
    comments: COMMENTS,
  })
  if (!composed.ok) throw configurationError(composed.errors.map(withFlagNames), ['flotilla init --help'])
  const isDryRun = flags.dryRun === true
  if (!isDryRun) writeNewFile({ file, text: composed.text, overwrite: flags.force === true })
  const others = otherMembers(composed.config, file, flags, Object.keys(credentials).length > 0)
  const result = resultOf(file, composed, isDryRun, program, others)
  await printResult(context, format, {
    document: result,
    items: [result],
    columns: COLUMNS,
    table: () => (isDryRun ? composed.text.trimEnd() : report(result, composed.config)),
    raw: isDryRun ? composed.text : `${file}\n`,
  })
  for (const warning of result.warnings) await write(context.stderr, `warning: ${warning}\n`)
}

function fileOf(argument: string | undefined, option: string | undefined): string {
  if (argument !== undefined && option !== undefined && argument !== option) {
    throw new UsageError(`init takes one output file, but received ${argument} and ${option}`)
  }
  const file = argument ?? option ?? FILE_DEFAULT
  if (file === '') throw new UsageError('the file name must not be empty')
  return file
}

function resultOf(
  file: string,
  { config, text, hasSecrets, warnings }: Extract<Composed, { readonly ok: true }>,
  isDryRun: boolean,
  program: string,
  { commands, notes }: OtherMembers,
): Initialized {
  return {
    file,
    written: !isDryRun,
    secret: hasSecrets,
    store: config.store.id,
    address: config.gateway.listen.text,
    warnings: warnings.map(withFlagNames).map(withCredentialsFlag),
    next: `${program} start -c ${shellPath(file)}`,
    others: commands.map((words) => `${program} init ${words}`),
    notes,
    ...(isDryRun ? { content: text } : {}),
  }
}

function withCredentialsFlag(warning: string): string {
  return /^transport\.token\b/.test(warning) ? `${warning}, or copy it with --credentials-from FILE` : warning
}

function report({ file, next, others, notes }: Initialized, config: Config): string {
  const { store, cluster } = config
  const { stores, replicas } = cluster.bootstrap
  const alone =
    'Data is not replicated. To replicate it later, add two stores with --join --replicas 3. For a new cluster of three empty stores, use --bootstrap s1,s2,s3.'
  return [
    `wrote ${file}: store ${store.id} of cluster ${cluster.id}, readable by its owner only`,
    ...(stores.length === 1 && replicas === 1 ? [alone] : []),
    ...(others.length === 0 ? [] : ['', 'Configure the other initial members:', ...others.map((line) => `  ${line}`)]),
    ...notes,
    '',
    'Next:',
    `  ${next}`,
  ].join('\n')
}
