/** Each database's multi-key write, for loading a data set. */
import { etcdKv, GrpcChannel } from '../grpc/index.ts'
import type { HttpEndpoint } from '../http/index.ts'
import type { BatchWriter } from '../load/index.ts'

export async function flotillaBatchWriter(url: string): Promise<BatchWriter> {
  const { connect } = await import('../../src/index.ts')
  const client = await connect(url)
  return {
    entriesMax: 1000,
    write: async (entries) => {
      const results = await client.batch(entries.map(({ key, value }) => ({ op: 'put', key, value })))
      for (const result of results) if (!result.ok) throw result.error
    },
    close: () => client.close(),
  }
}

export function etcdBatchWriter(endpoint: HttpEndpoint): BatchWriter {
  const channel = new GrpcChannel(endpoint)
  return {
    // The default of --max-txn-ops.
    entriesMax: 128,
    write: async (entries) => {
      etcdKv.revision(
        await channel.call(
          etcdKv.TXN,
          entries.map(({ key, value }) => etcdKv.thenPut(key, value)),
        ),
      )
    },
    close: async () => channel.close(),
  }
}
