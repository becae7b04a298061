/** `flotilla execute MACHINE KEY COMMAND|-`: runs a command of an application state machine. */
import type { Command } from 'commander'
import { bytesToLatin1, decodeTextFile } from '../../../src/base/index.ts'
import { callData, keyArgument, percentEncode, UsageError } from '../../cli/index.ts'
import { formatJson } from '../../cli/output.ts'
import { examples, type Registry, withSession } from '../registry.ts'
import { readValue } from './put.ts'

export function addExecute(parent: Command, registry: Registry): void {
  parent
    .command('execute')
    .description('run a command of an application state machine')
    .argument('<machine>', 'machine name')
    .argument('<key>', 'instance key')
    .argument('<command>', 'command as JSON, or - to read it from standard input')
    .option('--idempotency-key <key>', 'apply the command only once if it is repeated within ten minutes')
    .addHelpText(
      'after',
      examples(
        `flotilla execute stock stock/anchor '{"reserve":2}'   exit code 4 if it is rejected`,
        'flotilla execute stock stock/anchor - --idempotency-key o17 < order.json',
      ),
    )
    .action(
      (
        machine: string,
        key: string,
        text: string,
        { idempotencyKey }: { idempotencyKey?: string },
        command: Command,
      ) => {
        if (idempotencyKey !== undefined && !/^[\x20-\x7e]+$/.test(idempotencyKey))
          throw new UsageError('--idempotency-key must consist of printable ASCII characters')
        const instance = { machine: percentEncode(Buffer.from(machine)), key: bytesToLatin1(keyArgument(key, false)) }
        return withSession(registry, command, async (session) => {
          const json = text === '-' ? decodeInput(await readValue(registry.context.stdin)) : text
          const request = { ...instance, namespaceBytes: 0, prefixes: [], command: json }
          const { result, raw } = await callData(session.client, (data, call) => data.execute(request, call), {
            idempotencyKey,
          })
          const document = { result }
          const columns = [{ name: 'result', value: () => JSON.stringify(result) }]
          await session.print({
            document,
            items: [document],
            columns,
            table: () => formatJson(document.result),
            raw,
          })
        })
      },
    )
}

function decodeInput(bytes: Uint8Array): string {
  const decoded = decodeTextFile(bytes)
  if (decoded.ok) return decoded.text
  throw new UsageError(`standard input ${decoded.reason}`)
}
