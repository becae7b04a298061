/** One Redis server that syncs every write: INCR, a lock that passes a token through a list, and an LMOVE queue. */
import { Redis } from 'ioredis'
import { present } from '../../src/base/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type ChildProcesses, findProgram, freePorts, isListening, waitUntilReady } from '../systems/index.ts'
import { lockWorkload, queueWorkload, type Subject } from './workload.ts'

export async function startRedis(children: ChildProcesses, directory: string, callers: number): Promise<Subject> {
  const program = findProgram('redis-server', 'REDIS_SERVER_BIN')
  if (program === undefined)
    throw new OperatingError('Redis is not installed: apt-get install redis-server (or set REDIS_SERVER_BIN)')
  const port = present((await freePorts(1))[0], 'a port')
  const settings = { bind: '127.0.0.1', port, dir: directory, save: '', appendonly: 'yes', appendfsync: 'always' }
  const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])
  const server = children.start('redis', program, args, directory)
  await waitUntilReady([server], () => isListening(port))
  const open = (): Redis => new Redis({ host: '127.0.0.1', port, retryStrategy: () => null })
  const redis = open()
  const blocking = Array.from({ length: callers }, open)
  const release = () => redis.rpush('lock', 'token')
  await release()
  return {
    label: 'Redis (fsync, unreplicated)',
    workloads: {
      put: { run: () => redis.set('cell', '1') },
      counter: { run: () => redis.incr('counter'), applied: async () => Number(await redis.get('counter')) },
      lock: lockWorkload(async (caller) => {
        await present(blocking[caller], 'a connection').blpop('lock', 0)
        return release
      }),
      queue: queueWorkload(
        (job) => redis.rpush('queue', job),
        async () => {
          const job = await redis.lmove('queue', 'taken', 'LEFT', 'RIGHT')
          if (job === null) return undefined
          await redis.lrem('taken', 1, job)
          return job
        },
      ),
    },
    async stop() {
      for (const connection of [redis, ...blocking]) connection.disconnect()
      await server.stop()
    },
  }
}
