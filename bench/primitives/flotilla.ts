/** Flotilla's primitives, through one HTTP client. */
import { join } from 'node:path'
import { connect, FlotillaError } from '../../src/index.ts'
import { Counter, Queue } from '../../src/recipes/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, FlotillaSystem, packageRoot } from '../systems/index.ts'
import { tally } from './tally-machine.ts'
import { lockWorkload, queueWorkload, type Subject, type Workload } from './workload.ts'

const BACKLOG_JOBS = 1_000_000
const COUNTED_JOBS = 100_000
const BACKLOG_CALLERS = 250

export async function startFlotilla(children: ChildProcesses, directory: string): Promise<Subject> {
  const system = new FlotillaSystem(children, {
    machines: [join(packageRoot(), 'dist/bench/primitives/tally-machine.js')],
  })
  const missing = system.missing()
  if (missing !== undefined) throw new OperatingError(missing)
  const running = await system.start(directory)
  const db = await connect(running.metricsUrls.map((url) => new URL(url).origin).join(','))
  const counter = new Counter(db, 'counter')
  const large = new Queue(db, 'large')
  const used = new Queue(db, 'used')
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
      queue: jobsOf(new Queue(db, 'queue')),
      'queue-backlog': { ...jobsOf(large), prepare: () => repeat(BACKLOG_JOBS, (i) => large.push(`backlog ${i}`)) },
      'queue-drained': {
        ...jobsOf(used),
        prepare: () =>
          repeat(
            BACKLOG_JOBS,
            (i) => used.push(`earlier ${i}`),
            () => complete(used),
          ),
      },
      'queue-counts': countsOf(new Queue(db, 'counted')),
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

function jobsOf(queue: Queue): Workload {
  return queueWorkload(
    (job) => queue.push(job),
    () => complete(queue),
  )
}

/** Each count follows a change at both ends of the backlog, as on a dashboard of a busy queue. */
function countsOf(queue: Queue): Workload {
  const jobs = jobsOf(queue)
  let running = 0
  let isAlone = true
  return {
    prepare: () => repeat(COUNTED_JOBS, (i) => queue.push(`backlog ${i}`)),
    async run(caller) {
      if (++running > 1) isAlone = false
      try {
        await jobs.run(caller)
        const { waiting } = await queue.counts()
        if (isAlone && waiting !== COUNTED_JOBS)
          throw new OperatingError(`${waiting} of ${COUNTED_JOBS} jobs were counted`)
      } finally {
        running--
      }
    },
  }
}

async function complete(queue: Queue): Promise<string | undefined> {
  const item = await queue.take({ ttl: 30 })
  return (await item?.done()) ? new TextDecoder().decode(item?.value) : undefined
}

type Step = (index: number) => Promise<unknown>

async function repeat(times: number, ...steps: readonly Step[]): Promise<void> {
  let started = 0
  // This many callers can overload a small machine.
  const untilAdmitted = (run: Step, index: number): Promise<unknown> =>
    run(index).catch((error: unknown) =>
      error instanceof FlotillaError && error.code === 'OVERLOADED' ? untilAdmitted(run, index) : Promise.reject(error),
    )
  const call = async (): Promise<void> => {
    while (started < times) {
      const index = started++
      for (const step of steps) await untilAdmitted(step, index)
    }
  }
  await Promise.all(Array.from({ length: BACKLOG_CALLERS }, call))
}
