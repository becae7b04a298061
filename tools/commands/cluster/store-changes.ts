/** `flotilla store drain|decommission|recommission|label|register|forget`: store membership and metadata. */
import type { Command } from 'commander'
import { confirm, parseResponse, percentEncode, printable, type Session, UsageError } from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { DRY_RUN_HELP, type OperatorFlags, operatorOptions, requestOperator, withDryRun } from './operator-request.ts'

const CHANGES = [
  ['drain', 'move all leaders off a store, keeping its replicas'],
  ['decommission', 'move all replicas off a store and remove it permanently'],
  ['recommission', 'return a draining or decommissioning store to service'],
] as const

/** `print` formats a store in the same way as `store show`. */
export function addStoreChanges<Store>(
  store: Command,
  registry: Registry,
  print: (session: Session, document: Store, raw: string) => Promise<void>,
): void {
  for (const [name, description] of CHANGES) {
    operatorOptions(store.command(name))
      .description(description)
      .argument('<store>', 'store id')
      .addHelpText(
        'after',
        examples(
          `flotilla store ${name} s4 --dry-run`,
          `flotilla store ${name} s4 --wait=5m${name === 'decommission' ? ' -y' : ''}`,
        ),
      )
      .action(async (id: string, flags: OperatorFlags, command: Command) => {
        const { yes } = command.optsWithGlobals<{ yes?: true }>()
        const isSafe = name !== 'decommission' || flags.dryRun === true
        await confirm(registry.context, isSafe || yes === true, `permanently decommission store ${id}`)
        await requestOperator(registry, command, flags, {
          start: (admin, options) => admin[name](id, options),
          inspectCommand: `flotilla store show ${id}`,
        })
      })
  }
  store
    .command('label')
    .description('set or remove store labels')
    .argument('<store>', 'store id')
    .argument('<label...>', "NAME=VALUE sets a label and NAME= removes it; weight=2 doubles the store's share")
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla store label s4 zone=z2 host=b', 'flotilla store label s4 zone='))
    .action((id: string, words: readonly string[], _flags: object, command: Command) => {
      const labels = Object.fromEntries(words.map(parseLabel))
      return withSession(registry, command, async (session) => {
        const response = await session.client.send({
          method: 'PATCH',
          path: withDryRun(storePath(id), command),
          headers: { 'Content-Type': 'application/json' },
          body: Buffer.from(JSON.stringify({ labels }), 'utf8'),
        })
        const raw = response.body.toString('utf8')
        await print(session, parseResponse<Store>(raw), raw)
      })
    })
  addStoreRegistration(store, registry, print)
}

function addStoreRegistration<Store>(
  store: Command,
  registry: Registry,
  print: (session: Session, document: Store, raw: string) => Promise<void>,
): void {
  store
    .command('register')
    .description('register a store before it joins')
    .argument('<store>', 'store id')
    .argument('<address>', 'gateway address as host:port')
    .argument('[label...]', 'NAME=VALUE')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText(
      'after',
      examples('flotilla store register s4 10.0.0.4:8080', 'flotilla store register s4 10.0.0.4:8080 zone=z2'),
    )
    .action((id: string, address: string, words: readonly string[], _flags: object, command: Command) => {
      const labels = Object.fromEntries(words.map(parseLabel))
      return withSession(registry, command, async (session) => {
        const response = await session.client.send({
          method: 'POST',
          path: withDryRun('/admin/nodes', command),
          headers: { 'Content-Type': 'application/json' },
          body: Buffer.from(JSON.stringify({ id, address, labels }), 'utf8'),
        })
        const raw = response.body.toString('utf8')
        await print(session, parseResponse<Store>(raw), raw)
      })
    })
  store
    .command('forget')
    .description('delete the record of a store that never joined or has been removed')
    .argument('<store>', 'store id')
    .option('--dry-run', DRY_RUN_HELP)
    .addHelpText('after', examples('flotilla store forget s4', 'flotilla store forget s4 --dry-run'))
    .action((id: string, flags: OperatorFlags, command: Command) =>
      withSession(registry, command, async (session) => {
        const path = `/admin/nodes/${percentEncode(Buffer.from(id, 'utf8'))}`
        const response = await session.client.send({ method: 'DELETE', path: withDryRun(path, command) })
        const raw = response.body.toString('utf8')
        const document = parseResponse<{ readonly store: string }>(raw)
        await session.print({
          document,
          items: [document],
          columns: [{ name: 'store', value: (forgotten: typeof document) => forgotten.store }],
          table: () => `store ${printable(document.store)} ${flags.dryRun === true ? 'would be' : 'is'} forgotten`,
          raw,
        })
      }),
    )
}

function storePath(id: string): string {
  return `/admin/stores/${percentEncode(Buffer.from(id, 'utf8'))}`
}

function parseLabel(word: string): readonly [string, string | null] {
  const equals = word.indexOf('=')
  if (equals <= 0) throw new UsageError(`a label must have the form NAME=VALUE, but is ${JSON.stringify(word)}`)
  return [word.slice(0, equals), equals === word.length - 1 ? null : word.slice(equals + 1)]
}
