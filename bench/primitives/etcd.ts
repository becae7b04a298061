/** etcd's equivalents over gRPC: a compare-and-set counter, its lock service, and a queue that claims by deleting. */
import { present } from '../../src/base/index.ts'
import { etcdKv, GrpcChannel } from '../grpc/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, EtcdSystem } from '../systems/index.ts'
import { lockWorkload, queueWorkload, type Subject } from './workload.ts'

const LEASE_SECONDS = 86_400

export async function startEtcd(children: ChildProcesses, directory: string, callers: number): Promise<Subject> {
  const system = new EtcdSystem(children)
  const missing = system.missing()
  if (missing !== undefined) throw new OperatingError(missing)
  const running = await system.start(directory)
  const channel = new GrpcChannel(present(running.endpoints[0], 'a member'))
  // A lock's owner is a lease, so each caller needs its own.
  for (let id = 1; id <= callers; id++)
    await channel.call('/etcdserverpb.Lease/LeaseGrant', [
      [1, LEASE_SECONDS],
      [2, id],
    ])
  const readCounter = async () => {
    const [entry] = etcdKv.entries(await channel.call(etcdKv.RANGE, etcdKv.get('counter')))
    return { count: Number(entry?.value.toString() ?? 0), revision: entry?.revision ?? 0 }
  }
  const add = async (): Promise<void> => {
    for (;;) {
      const { count, revision } = await readCounter()
      const request = [etcdKv.ifRevision('counter', revision), etcdKv.thenPut('counter', String(count + 1))]
      if (etcdKv.succeeded(await channel.call(etcdKv.TXN, request))) return
    }
  }
  let turn = 0
  const complete = async (): Promise<string | undefined> => {
    const jobs = etcdKv.entries(await channel.call(etcdKv.RANGE, etcdKv.scan('queue/', callers, 'queue0')))
    // Callers try different jobs, which is faster than competing for the oldest.
    const job = jobs[turn++ % jobs.length]
    if (job === undefined) return undefined
    const deleted = (await channel.call('/etcdserverpb.KV/DeleteRange', [[1, job.key]])).integer(2)
    return deleted === 1 ? job.key : undefined
  }
  return {
    label: 'etcd (gRPC)',
    workloads: {
      put: { run: () => channel.call(etcdKv.PUT, etcdKv.put('cell', '1')) },
      counter: { run: add, applied: async () => (await readCounter()).count },
      lock: lockWorkload(async (caller) => {
        const key = (
          await channel.call('/v3lockpb.Lock/Lock', [
            [1, 'lock'],
            [2, caller + 1],
          ])
        )
          .bytes(2)
          .toString()
        return () => channel.call('/v3lockpb.Lock/Unlock', [[1, key]])
      }),
      queue: queueWorkload((job) => channel.call(etcdKv.PUT, etcdKv.put(`queue/${job}`, job)), complete),
    },
    async stop() {
      channel.close()
      await running.stop()
    },
  }
}
