/** `flotilla mirror FROM TO`: replicates a cluster asynchronously to a standby cluster. */
import { type Command, Option } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import { CliError, EXIT, readClientTls, Session, shellOption, shellWord, UsageError } from '../../cli/index.ts'
import { StopRequest } from '../../cli/stop-request.ts'
import { examples, type Registry } from '../registry.ts'

interface MirrorFlags {
  readonly prefix: string
  readonly untilCaughtUp?: true
  readonly replace?: true
  readonly sourceToken?: string
  readonly sourceCa?: string
  readonly sourceCert?: string
  readonly sourceKey?: string
}

/** The checkpoint key contains the prefix, and must fit within the key size limit. */
const PREFIX_BYTES_MAX = LIMITS.keyBytesMax - 100

export function addMirror(parent: Command, registry: Registry): void {
  parent
    .command('mirror')
    .description('replicate a cluster asynchronously to a standby cluster')
    .argument('<from>', 'source gateways, separated by commas')
    .argument('<to>', 'target gateways, separated by commas')
    .option('--prefix <text>', 'replicate only keys with this prefix', '')
    .option('--until-caught-up', 'exit once all earlier writes are replicated (default: run until stopped)')
    .option('--replace', 'allow a non-empty target: overwrite differing keys and delete extra keys')
    .addOption(new Option('--source-token <token>', 'token for the source; prefer FLOTILLA_SOURCE_TOKEN'))
    .addOption(new Option('--source-ca <file>', 'CA certificate of the source (PEM)'))
    .addOption(new Option('--source-cert <file>', 'client certificate for the source (PEM)'))
    .addOption(new Option('--source-key <file>', 'private key of that certificate (PEM)'))
    .addHelpText(
      'after',
      `${examples(
        'flotilla mirror http://a1:8080,http://a2:8080 http://b1:8080,http://b2:8080',
        'flotilla mirror http://a1:8080 http://b1:8080 --until-caught-up    catch up before a switchover',
        'flotilla mirror http://b1:8080 http://a1:8080 --replace            reverse the direction',
      )}\n\n--token, --ca, --cert and --key apply to the target. A restarted mirror resumes from its checkpoint. The mirror stops if another client writes to the replicated keys in the target.`,
    )
    .action((from: string, to: string, flags: MirrorFlags, command: Command) =>
      mirror(registry, command, from, to, flags),
    )
}

async function mirror(
  registry: Registry,
  command: Command,
  from: string,
  to: string,
  flags: MirrorFlags,
): Promise<void> {
  const { context } = registry
  if (command.optsWithGlobals<{ readonly endpoint?: string }>().endpoint !== undefined)
    throw new UsageError('mirror does not accept --endpoint; pass both clusters as arguments')
  if (Buffer.byteLength(flags.prefix) > PREFIX_BYTES_MAX)
    throw new UsageError(`--prefix must be at most ${PREFIX_BYTES_MAX} bytes`)
  const access = {
    token: flags.sourceToken ?? (context.env.FLOTILLA_SOURCE_TOKEN || undefined),
    tls: readClientTls({ ca: flags.sourceCa, cert: flags.sourceCert, key: flags.sourceKey }, '--source-'),
  }
  const source = new Session(command, context, 'ndjson', { name: '<from>', endpoints: from, access })
  const target = new Session(command, context, 'ndjson', { name: '<to>', endpoints: to })
  if (target.format === 'csv') throw new UsageError('mirror does not support csv output; use table or json')
  context.outliveReaders()
  const ending = new StopRequest(context)
  const interrupted = (): void => {
    if (ending.isRequested) throw new CliError(EXIT.interrupted, 'ABORTED', 'interrupted')
  }
  try {
    // Imported lazily to keep other commands fast.
    const { runMirror } = await import('../../transfer/mirror/run-mirror.ts')
    await runMirror({ source, target, prefix: flags.prefix, interrupted }, flags)
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    // A signal is the normal way to stop a mirror, so print no error.
    if (error.exitCode !== EXIT.interrupted) throw withArguments(error, from, to, flags.prefix)
    registry.exitCode = EXIT.interrupted
  } finally {
    source.close()
    target.close()
  }
}

/** Completes the suggested commands. Without its prefix, `--replace` would apply to the whole target. */
function withArguments(error: CliError, from: string, to: string, prefix: string): CliError {
  const next = error.next.map((line) => {
    const scope = prefix === '' || line.includes(' --prefix ') ? [] : [shellOption('--prefix', prefix)]
    return line.replace('FROM TO', () => [shellWord(from), shellWord(to), ...scope].join(' '))
  })
  return new CliError(error.exitCode, error.code, error.message, next, error.hint)
}
