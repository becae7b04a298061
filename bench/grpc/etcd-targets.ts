/** Load targets for etcd's gRPC API. As in etcd's own client, all lanes share one connection per member. */
import type { HttpEndpoint, LeaderDirectory } from '../http/index.ts'
import type {
  FoundKey,
  Lane,
  LaneObserver,
  Target,
  TransactionLane,
  TransactionObserver,
  TransactionTarget,
} from '../load/index.ts'
import { GrpcChannel } from './channel.ts'
import { etcdKv } from './etcd-kv.ts'
import type { Field, Message } from './protobuf.ts'
import type { CallHandler } from './session.ts'

const ABSENT: FoundKey = { revision: 0, value: undefined }

abstract class ChannelPool {
  readonly #channels: readonly GrpcChannel[]
  readonly #leader: LeaderDirectory | undefined

  /** With `leader`, all lanes use the member that leads when they are opened. */
  constructor(endpoints: readonly HttpEndpoint[], leader?: LeaderDirectory) {
    this.#channels = endpoints.map((endpoint) => new GrpcChannel(endpoint))
    this.#leader = leader
  }

  /** Returns the channel of each lane. */
  async connect(lanes: number): Promise<GrpcChannel[]> {
    const channels = this.#channels
    try {
      await this.#leader?.refresh()
      await Promise.all(channels.map((channel) => channel.open()))
    } catch (error) {
      await this.close()
      throw error
    }
    const leader = this.#leader?.endpointOf('')
    return Array.from({ length: lanes }, (_, lane) => channels[leader ?? lane % channels.length] as GrpcChannel)
  }

  async close(): Promise<void> {
    for (const channel of this.#channels) channel.close()
  }
}

export class EtcdGrpcTarget extends ChannelPool implements Target {
  readonly name = 'etcd-grpc'

  async open(lanes: number, observer: LaneObserver): Promise<readonly Lane[]> {
    return (await this.connect(lanes)).map((channel, lane) => {
      const caller = new Caller(channel, lane, observer)
      const put = caller.method(
        etcdKv.PUT,
        'write',
        () => undefined,
        () => observer.putDone(lane),
      )
      const get = caller.method(etcdKv.RANGE, 'read', etcdKv.value, (value) => observer.getDone(lane, value))
      const scan = caller.method(etcdKv.RANGE, 'read', etcdKv.entries, (found) => observer.scanDone?.(lane, found))
      return {
        put: (key, value) => put(etcdKv.put(key, value)),
        get: (key) => get(etcdKv.get(key)),
        scan: (start, end, limit) => scan(etcdKv.scan(start, limit, end)),
        abandon: () => caller.abandon(),
      }
    })
  }
}

export class EtcdGrpcTransactionTarget extends ChannelPool implements TransactionTarget {
  async open(lanes: number, observer: TransactionObserver): Promise<readonly TransactionLane[]> {
    return (await this.connect(lanes)).map((channel, lane) => {
      const caller = new Caller(channel, lane, observer)
      let keyCount = 0
      const read = caller.method(
        etcdKv.TXN,
        'read',
        (txn) => foundKeys(txn, keyCount),
        (found) => observer.readDone(lane, found),
      )
      const commit = caller.method(etcdKv.TXN, 'write', etcdKv.succeeded, (ok) => observer.commitDone(lane, ok))
      return {
        read: (keys) => {
          keyCount = keys.length
          read(keys.map(etcdKv.thenGet))
        },
        commit: (keys, found, values) =>
          commit([
            ...keys.map((key, i) => etcdKv.ifRevision(key, (found[i] as FoundKey).revision)),
            ...keys.map((key, i) => etcdKv.thenPut(key, values[i] as Buffer)),
          ]),
        abandon: () => caller.abandon(),
      }
    })
  }
}

function foundKeys(txn: Message, keyCount: number): FoundKey[] {
  const ranges = etcdKv.ranges(txn)
  if (ranges.length !== keyCount) throw new RangeError(`${ranges.length} responses for ${keyCount} keys`)
  return ranges.map((range) => etcdKv.entries(range)[0] ?? ABSENT)
}

/** Makes the calls of one lane, validates their responses and reports failures. */
class Caller {
  readonly #channel: GrpcChannel
  readonly #lane: number
  readonly #observer: Pick<LaneObserver, 'failed'>
  #latest: CallHandler | undefined

  constructor(channel: GrpcChannel, lane: number, observer: Pick<LaneObserver, 'failed'>) {
    this.#channel = channel
    this.#lane = lane
    this.#observer = observer
  }

  /** Returns a function that starts a call. All its calls share one handler. */
  method<T>(path: string, kind: 'read' | 'write', decode: (response: Message) => T, done: (result: T) => void) {
    const handler: CallHandler = {
      failed: (code) => this.#observer.failed(this.#lane, code, kind === 'write' ? 'unknown' : 'none'),
      responded: (response) => {
        let result: T
        try {
          etcdKv.revision(response)
          result = decode(response)
        } catch (error) {
          if (!(error instanceof RangeError)) throw error
          return handler.failed('MALFORMED_RESPONSE')
        }
        done(result)
      },
    }
    return (request: readonly Field[]): void => {
      this.#latest = handler
      this.#channel.start(path, request, handler)
    }
  }

  abandon(): void {
    if (this.#latest !== undefined) this.#channel.abandon(this.#latest)
  }
}
