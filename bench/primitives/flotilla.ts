/** Flotilla's primitives, through one HTTP client. */
import { join } from 'node:path'
import { connect } from '../../src/index.ts'
import { Counter, Queue } from '../../src/recipes/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, FlotillaSystem, packageRoot } from '../systems/index.ts'
import { tally } from './tally-machine.ts'
import { lockWorkload, queueWorkload, type Subject } from './workload.ts'

export async function startFlotilla(children: ChildProcesses, directory: string): Promise<Subject> {
  const system = new FlotillaSystem(children, {
    machines: [join(packageRoot(), 'dist/bench/primitives/tally-machine.js')],
  })
  const missing = system.missing()
  if (missing !== undefined) throw new OperatingError(missing)
  const running = await system.start(directory)
  const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
  const counter = new Counter(db, 'counter')
  const queue = new Queue(db, 'queue')
  const stored = (key: string) => () => new Counter(db, key).value()
  return {
    label: 'Flotilla (HTTP)',
    workloads: {
      put: { run: () => db.put('cell', '1') },
      counter: { run: () => counter.add(), applied: stored('counter') },
      lock: lockWorkload(async () => {
        const lock = await db.lock('lock', { ttl: 30 })
        return () => lock.release()
      }),
      queue: queueWorkload(
        (job) => queue.push(job),
        async () => {
          const item = await queue.take({ ttl: 30 })
          await item?.done()
          return item && Buffer.from(item.value).toString()
        },
      ),
      transact: {
        run: () => db.transact(async (tx) => await tally.apply(tx, 'tally/a', 1)),
        applied: stored('tally/a'),
      },
      machine: { run: () => db.execute(tally, 'tally/b', 1), applied: stored('tally/b') },
    },
    async stop() {
      await db.close()
      await running.stop()
    },
  }
}
