/** `flotilla mirror FROM TO`: keeps a second cluster as the first one is, until somebody ends it. */
import { type Command, Option } from 'commander'
import { LIMITS } from '../../../src/base/index.ts'
import { CliError, EXIT, readClientTls, Session, UsageError } from '../../cli/index.ts'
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

/** Leaves room for where the mirror's note is. */
const PREFIX_BYTES_MAX = LIMITS.keyBytesMax - 100

export function addMirror(parent: Command, registry: Registry): void {
  parent
    .command('mirror')
    .description('keep a second cluster as the first one is')
    .argument('<from>', 'gateways of the cluster that is written, separated by commas')
    .argument('<to>', 'gateways of the one that is to have the same')
    .option('--prefix <text>', 'only keys that begin with this text', '')
    .option('--until-caught-up', 'end when everything is there that was written before (default: follow for ever)')
    .option('--replace', 'also into a cluster that has keys: what differs is written, and what only it has is deleted')
    .addOption(new Option('--source-token <token>', 'for <from>; better in FLOTILLA_SOURCE_TOKEN'))
    .addOption(new Option('--source-ca <file>', 'who signed the certificates of <from> (PEM)'))
    .addOption(new Option('--source-cert <file>', 'the certificate to show to it (PEM)'))
    .addOption(new Option('--source-key <file>', 'its key (PEM)'))
    .addHelpText(
      'after',
      `${examples(
        'flotilla mirror http://a1:8080,http://a2:8080 http://b1:8080,http://b2:8080',
        'flotilla mirror http://a1:8080 http://b1:8080 --until-caught-up    the last step before writers move',
        'flotilla mirror http://b1:8080 http://a1:8080 --replace            the other way round',
      )}\n\n--token, --ca, --cert and --key are for <to>. A mirror that is started again goes on where it was. Nobody else may write the same keys in <to>: the mirror ends when somebody does.`,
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
    throw new UsageError('mirror takes the addresses of both clusters as arguments, and no --endpoint')
  if (Buffer.byteLength(flags.prefix) > PREFIX_BYTES_MAX)
    throw new UsageError(`--prefix has more than ${PREFIX_BYTES_MAX} bytes`)
  const access = {
    token: flags.sourceToken ?? (context.env.FLOTILLA_SOURCE_TOKEN || undefined),
    tls: readClientTls({ ca: flags.sourceCa, cert: flags.sourceCert, key: flags.sourceKey }, '--source-'),
  }
  const source = new Session(command, context, 'ndjson', { name: '<from>', endpoints: from, access })
  const target = new Session(command, context, 'ndjson', { name: '<to>', endpoints: to })
  if (target.format === 'csv') throw new UsageError('a mirror prints lines or JSON, not csv')
  context.outliveReaders()
  const ending = new StopRequest(context)
  const interrupted = (): void => {
    if (ending.isRequested) throw new CliError(EXIT.interrupted, 'ABORTED', 'interrupted')
  }
  try {
    // It knows much of the cluster that no other command needs.
    const { runMirror } = await import('../../transfer/mirror/run-mirror.ts')
    await runMirror({ source, target, prefix: flags.prefix, interrupted }, flags)
  } catch (error) {
    // To be stopped is how a mirror usually ends.
    if (!(error instanceof CliError) || error.exitCode !== EXIT.interrupted) throw error
    registry.exitCode = EXIT.interrupted
  } finally {
    source.close()
    target.close()
  }
}
