/** The entry point of the machine thread. It loads the modules, and evaluates the groups that the store sends. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { present } from '../../base/index.ts'
import { type GroupReads, type GroupTask, LocalHost, stackOf } from '../../executor/index.ts'
import { FlotillaError } from '../../protocol/index.ts'
import { systemClock } from '../system.ts'
import { CommandTracker } from './command-tracker.ts'
import { loadMachines } from './load-machines.ts'
import type { FromThread, Read, ThreadData, ToThread } from './messages.ts'

async function serve(port: MessagePort, { paths, activity }: ThreadData): Promise<void> {
  const host = new LocalHost(await loadMachines(paths), systemClock)
  const tracker = new CommandTracker(activity)
  const pending = new Map<number, (reply: ToThread & { kind: 'read' }) => void>()
  let lastRead = 0
  const send = (message: FromThread): void => port.postMessage(message)
  const request = <Result>(group: number, read: Read): Promise<Result> =>
    new Promise((resolve, reject) => {
      send({ kind: 'read', group, id: ++lastRead, read })
      pending.set(lastRead, ({ result, error }) =>
        error ? reject(new FlotillaError(error)) : resolve(result as Result),
      )
    })
  const evaluate = async (group: number, task: GroupTask): Promise<void> => {
    const reads: GroupReads = { get: (keys) => request(group, { keys }), page: (range) => request(group, { range }) }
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
  port.on('message', (message: ToThread) => {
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
  })
  send({ kind: 'ready', names: host.names })
}

await serve(present(parentPort ?? undefined, 'the port of the machine thread'), workerData)
