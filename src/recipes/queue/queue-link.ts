/** Connects a queue to its leader, and translates its keys between namespaces. */
import { bytesToLatin1, EMPTY_BYTES, LIMITS, latin1ToBytes, utf8Encode } from '../../base/index.ts'
import { type Client, type ClientScope, clientScopeOf, invalidArgument, toKey, txScopeOf } from '../../client/index.ts'
import type { Arguments, OperationName, Results } from '../../protocol/coordination/index.ts'
import type { AnyTx, PushOptions } from './types.ts'

export class QueueLink {
  readonly name: string
  /** The queue's name with its namespace. */
  readonly target: string
  readonly #client: Client
  readonly #namespace: string

  constructor(client: Client, name: string) {
    this.#client = client
    const { namespace } = this.scope
    checkName(name, namespace)
    this.name = name
    this.#namespace = bytesToLatin1(namespace)
    this.target = (this.#namespace + toKey(`${name}/`)).slice(0, -1)
  }

  /** Throws if the client is closed. */
  get scope(): ClientScope {
    return scopeOf(this.#client)
  }

  /** Adds the namespace to one of the queue's keys. */
  absolute(key: string): Uint8Array {
    return latin1ToBytes(this.#namespace + bytesToLatin1(utf8Encode(key)))
  }

  /** Returns the name under which a transaction sees one of the queue's keys. */
  within(tx: AnyTx, key: string): Uint8Array | string {
    const namespace = txScopeOf(tx)?.namespace
    if (namespace === undefined) return key
    if (`${this.target}/`.startsWith(bytesToLatin1(namespace))) return this.absolute(key).subarray(namespace.length)
    throw invalidArgument('the queue must lie within the namespace of the transaction')
  }

  async call<Name extends OperationName>(
    name: Name,
    fields: Arguments[Name],
    request: Omit<PushOptions, 'id' | 'delay'> = {},
  ): Promise<Results[Name]> {
    return await this.scope.locks.leader.call(name, this.target, fields, request)
  }
}

export function scopeOf(client: Client): ClientScope {
  const scope = clientScopeOf(client)
  if (scope !== undefined) return scope
  throw invalidArgument(
    'a queue must have a client that Flotilla created, or one of its namespaces',
    'wrap a client in a Proxy that binds its methods, and use openStore or createCluster in tests',
  )
}

/** No leader serves a longer name, so its jobs would never be delivered. */
export function checkName(name: string, namespace: Uint8Array = EMPTY_BYTES): void {
  if (typeof name !== 'string') throw new TypeError('the name of a queue must be a string')
  const bytes = namespace.length + utf8Encode(name).length
  if (bytes > LIMITS.queueNameBytesMax)
    throw invalidArgument(
      `the name of a queue must have at most ${LIMITS.queueNameBytesMax} bytes with its namespace, but has ${bytes}`,
    )
}
