/**
 * `flotilla cluster init|add-host|renew`: writes the files of a secure cluster. Runs offline, and imports its work lazily,
 * so that no other command loads the X.509 library.
 */
import type { Command } from 'commander'
import { outputFormat, printResult, rejectShellPath, UsageError, write } from '../../cli/index.ts'
import type { Provisioned } from '../../provision/index.ts'
import { examples, type Registry } from '../registry.ts'

type InitFlags = Readonly<Record<'hosts' | 'out' | 'cluster' | 'gatewayPort' | 'natsPort' | 'routePort', string>> & {
  readonly join?: true
  readonly names?: string
}
type RenewFlags = { readonly out: string; readonly names?: string; readonly removeNames?: string }

const DAYS = ['--days <n>', 'lifetime of the certificates, in days', '730'] as const
const joined = (list: string, earlier: string | undefined): string =>
  earlier === undefined ? list : `${earlier},${list}`
const NAMES = [
  '--names <names>',
  "add DNS names or IP addresses, such as a load balancer's, to the gateways' certificates; separated by commas, and remembered",
  joined,
] as const
const DAYS_MAX = 3650
const PORT_MAX = 65_535
const FOLDER = ['<folder>', 'the folder that flotilla cluster init wrote'] as const

export function addCluster(parent: Command, registry: Registry): void {
  const cluster = parent.command('cluster').description('write the files of a cluster with TLS and credentials')
  cluster
    .command('init')
    .description('write a CA, an admin token, and a folder for each host')
    .requiredOption('--hosts <hosts>', 'three or more DNS names or IP addresses, separated by commas', joined)
    .requiredOption('--out <path>', 'the folder to create')
    .option('--cluster <id>', 'cluster id', 'production')
    .option('--join', 'grow the directory of an openStore on the first host, instead of creating an empty cluster')
    .option('--gateway-port <port>', 'port of the HTTPS gateways', '8080')
    .option('--nats-port <port>', 'client port of the NATS servers', '4222')
    .option('--route-port <port>', 'port of the routes between the NATS servers', '6222')
    .option(...NAMES)
    .option(...DAYS)
    .addHelpText('after', examples('flotilla cluster init --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --out production'))
    .action((flags: InitFlags, command: Command) => {
      const ports = {
        gateway: whole('--gateway-port', flags.gatewayPort, PORT_MAX),
        nats: whole('--nats-port', flags.natsPort, PORT_MAX),
        route: whole('--route-port', flags.routePort, PORT_MAX),
      }
      return provide(registry, command, async (lifetime) => {
        const { initCluster } = await import('../../provision/index.ts')
        return await initCluster(
          folderOf('--out', flags.out),
          { hosts: flags.hosts, cluster: flags.cluster, ports, join: flags.join === true, names: flags.names },
          lifetime,
        )
      })
    })
  cluster
    .command('add-host')
    .description('write the folder of a further host')
    .argument(...FOLDER)
    .argument('<host>', 'DNS name or IP address')
    .option('--replace <store>', 'the store that the new one replaces; its host may be used again')
    .option(...NAMES)
    .option(...DAYS)
    .addHelpText(
      'after',
      examples(
        'flotilla cluster add-host production 10.0.0.4',
        'flotilla cluster add-host production 10.0.0.2 --replace s2',
      ),
    )
    .action(
      (folder: string, host: string, flags: { readonly replace?: string; readonly names?: string }, command: Command) =>
        provide(registry, command, async (lifetime) => {
          const { addHost } = await import('../../provision/index.ts')
          return await addHost(
            folderOf('folder', folder),
            { host, replaced: flags.replace, names: flags.names },
            lifetime,
          )
        }),
    )
  cluster
    .command('renew')
    .description('write new keys and certificates for all hosts, from the same CA')
    .argument(...FOLDER)
    .requiredOption('--out <path>', 'the folder to create')
    .option(...NAMES)
    .option('--remove-names <names>', 'remove names that --names has added', joined)
    .option(...DAYS)
    .addHelpText(
      'after',
      examples(
        'flotilla cluster renew production --out renewed',
        'flotilla cluster renew production --out renewed --names db.example.com,10.0.0.100',
      ),
    )
    .action((folder: string, flags: RenewFlags, command: Command) =>
      provide(registry, command, async (lifetime) => {
        const { renewCertificates } = await import('../../provision/index.ts')
        return await renewCertificates(folderOf('folder', folder), folderOf('--out', flags.out), flags, lifetime)
      }),
    )
}

function whole(flag: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text)
  throw new UsageError(`${flag} must be a whole number from 1 to ${max}, but is ${JSON.stringify(text)}`)
}

function folderOf(what: string, folder: string): string {
  if (folder === '') throw new UsageError(`${what} must not be empty`)
  rejectShellPath(what, folder)
  return folder
}

async function provide(
  { context }: Registry,
  command: Command,
  work: (lifetime: { days: number; nowMs: number }) => Promise<Provisioned>,
): Promise<void> {
  const format = outputFormat(command.optsWithGlobals(), context, 'json')
  const days = whole('--days', command.opts<{ days: string }>().days, DAYS_MAX)
  const { report } = await import('../../provision/index.ts')
  const result = await work({ days, nowMs: context.clock.wallMs() })
  await printResult(context, format, {
    document: result,
    items: result.hosts,
    columns: [
      { name: 'store', value: ({ store }) => store },
      { name: 'host', value: ({ host }) => host },
      { name: 'folder', value: ({ folder }) => folder },
    ],
    table: () => report(result),
    raw: result.hosts.map(({ folder }) => `${folder}\n`).join(''),
  })
  for (const warning of result.warnings) await write(context.stderr, `warning: ${warning}\n`)
}
