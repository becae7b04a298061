/** What a finished split has created. The operator names the new shards, and the shard map has their first keys. */
import { asFailure, type Client } from '../../api/client.ts'
import { allShards } from '../../api/cluster.ts'
import type { Operator, Shard } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { shardLink } from '../components.ts'
import { boundText } from '../kv/keys.ts'

export class SplitResult {
  readonly #client: Client
  #shards: readonly Shard[] = []

  constructor(client: Client) {
    this.#client = client
  }

  /** Returns false while a key is missing, because the map lags behind or the shard has been merged since. */
  async load({ newShards = [] }: Operator): Promise<boolean> {
    const isComplete = (): boolean => newShards.every((id) => this.#find(id) !== undefined)
    if (!isComplete()) this.#shards = await allShards(this.#client).catch((error: unknown) => asFailure(error) && [])
    return isComplete()
  }

  render({ newShards = [] }: Operator): Child {
    return newShards.map((id) => {
      const start = this.#find(id)?.start
      const from = start !== undefined && [', which starts at the key ', h('code', boundText(start, 'lowest'))]
      return h('p.told', 'The split created ', shardLink(id), from, '.')
    })
  }

  #find(id: number): Shard | undefined {
    return this.#shards.find((shard) => shard.id === id)
  }
}
