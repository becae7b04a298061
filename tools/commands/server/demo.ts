/** Registers `flotilla demo`, which is implemented in tools/demo. */
import type { Command } from 'commander'
import { RELEASE } from '../../../src/base/index.ts'
import { parseWhole } from '../../cli/index.ts'
import { examples, type Registry } from '../registry.ts'

interface DemoFlags {
  readonly dir: string
  readonly port: string
  readonly cluster: string
  readonly verbose?: true
}

/** The demo needs three consecutive ports. */
const PORT_MAX = 65_533

export function addDemo(parent: Command, registry: Registry): void {
  parent
    .command('demo')
    .description('run a local three-store cluster until Ctrl-C; data is kept between runs')
    .option('--dir <path>', 'data directory', 'data')
    .option('--port <n>', 'first of three consecutive gateway ports', '8080')
    .option('--cluster <name>', 'cluster id; must be unique among demos that share a broker', 'demo')
    .option('--verbose', "print the stores' logs")
    .addHelpText(
      'after',
      `${examples(
        'flotilla demo',
        'flotilla demo --dir /tmp/demo --port 9080',
        'FLOTILLA_NATS=nats://127.0.0.1:4222 flotilla demo',
        'FLOTILLA_NATS=nats://127.0.0.1:4222 flotilla demo --cluster second --dir second --port 9080',
      )}\n\nWithout FLOTILLA_NATS, the demo process runs the broker, so any store can be killed safely.`,
    )
    .action(async (flags: DemoFlags) => {
      const port = parseWhole('--port', flags.port, 1, PORT_MAX)
      // Print immediately, because startup can be slow on a busy machine.
      registry.context.outliveReaders()
      registry.context.stdout.write(`starting three stores, with their data in ${flags.dir}\n`)
      // Imported lazily to keep other commands fast.
      const { runDemo } = await import('../../demo/index.ts')
      registry.exitCode = await runDemo({
        context: registry.context,
        directory: flags.dir,
        port,
        cluster: flags.cluster,
        isVerbose: flags.verbose === true,
        version: RELEASE,
      })
    })
}
