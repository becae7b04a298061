/** The worker thread of the machine process. It loads the modules, and evaluates the groups that the store sends. */

import { Socket } from 'node:net'
import { pathToFileURL } from 'node:url'
import { workerData } from 'node:worker_threads'
import { isError } from '../base/index.ts'
import { type AnyMachine, invalidArgument } from '../client/index.ts'
import {
  type GroupReads,
  type GroupTask,
  LocalHost,
  type MachineTable,
  stackOf,
  toMachineTable,
} from '../executor/index.ts'
import { refuseOtherBuild } from '../installation/index.ts'
import { FlotillaError } from '../protocol/index.ts'
import { systemClock } from '../system/index.ts'
import { sendReport } from './activity.ts'
import { CHANNEL_FD, receiveMessages, sendMessage } from './channel.ts'
import { CommandTracker } from './command-tracker.ts'
import type { FromProcess, Read, ThreadData, ToProcess } from './messages.ts'

type ResultOf<Kind extends keyof GroupReads> = Awaited<ReturnType<GroupReads[Kind]>>

async function serve({ paths, activity }: ThreadData): Promise<void> {
  const host = new LocalHost(await loadMachines(paths), systemClock)
  const channel = new Socket({ fd: CHANNEL_FD })
  const tracker = new CommandTracker(activity)
  const pending = new Map<number, (reply: ToProcess & { kind: 'read' }) => void>()
  let lastRead = 0
  const send = (message: FromProcess): void => sendMessage(channel, message)
  const request = <Result>(group: number, read: Read): Promise<Result> =>
    new Promise((resolve, reject) => {
      send({ kind: 'read', group, id: ++lastRead, read })
      pending.set(lastRead, ({ result, error }) =>
        error ? reject(new FlotillaError(error)) : resolve(result as Result),
      )
    })
  const evaluate = async (group: number, task: GroupTask): Promise<void> => {
    const reads: GroupReads = {
      get: async (keys) => (await request<ResultOf<'get'>>(group, { keys })).map(withOwnValue),
      page: async (range) => {
        const { entries, isLast } = await request<ResultOf<'page'>>(group, { range })
        return { entries: entries.map((entry) => ({ ...withOwnValue(entry), key: new Uint8Array(entry.key) })), isLast }
      },
    }
    const evaluation = await host.evaluate(task, reads, (command, limitMs, start) => {
      const machine = host.names.indexOf(command.request.machine)
      return tracker.run({ group, position: task.commands.indexOf(command), machine, limitMs }, start)
    })
    send({ kind: 'evaluated', group, evaluation })
  }
  // A stray error cannot corrupt a transaction, so the other commands continue.
  const report = (error: unknown, machine = -1): void =>
    send({ kind: 'fault', machine: host.names[machine], stack: stackOf(error) })
  process.on('uncaughtException', (error) => report(error, tracker.current?.machine))
  process.on('unhandledRejection', (error, promise) => report(error, tracker.ownerOf(promise)?.machine))
  const receive = (message: ToProcess): void => {
    if (message.kind === 'read') {
      pending.get(message.id)?.(message)
      pending.delete(message.id)
      return
    }
    evaluate(message.group, message.task).catch((error: unknown) => {
      // The group would never end, for example because a module has broken a built-in function.
      report(error)
      process.exit(1)
    })
  }
  channel.on('data', receiveMessages(receive))
  channel.on('close', () => process.exit(1))
  send({ kind: 'ready', names: host.names })
}

// The files can be replaced between the start of the process and that of this thread.
refuseOtherBuild(workerData.build)
await serve(workerData).catch((error: unknown) =>
  sendReport({ kind: 'failed', owner: undefined, message: isError(error) ? error.message : stackOf(error) }),
)

/** The channel delivers views of a buffer that also holds other messages. */
function withOwnValue<Item extends { readonly value?: Uint8Array }>(item: Item): Item {
  return item.value === undefined ? item : { ...item, value: new Uint8Array(item.value) }
}

/**
 * Loads the modules listed in the `machines` setting.
 *
 * Collects every export that is a machine or an array of machines. Paths are relative to the working directory.
 */
async function loadMachines(paths: readonly string[]): Promise<MachineTable> {
  const machines = new Set<AnyMachine>()
  for (const path of paths) {
    const module: object = await import(pathToFileURL(path).href).catch((error: unknown) => {
      throw invalidArgument(`machines: ${path} cannot be loaded: ${String(error)}`)
    })
    const found = Object.values(module).flat().filter(isMachine)
    if (found.length === 0) throw invalidArgument(`machines: ${path} must export a result of defineMachine`)
    for (const machine of found) machines.add(machine)
  }
  return toMachineTable([...machines])
}

/** Structural, because the module may have imported another copy of this package. */
function isMachine(value: unknown): value is AnyMachine {
  return typeof value === 'object' && value !== null && 'name' in value && 'apply' in value
}
