/**
 * The process that embeds one database, with the arguments SYSTEM, DIRECTORY and DOCUMENTS. It sends a message after
 * the load, and answers each request with a rate. It closes the database when its parent disconnects.
 */
import { openDatabase, type SystemName } from './databases.ts'
import { DataSet, type WorkloadName } from './workloads.ts'

export interface RateRequest {
  readonly workload: WorkloadName
  readonly warmUpMs: number
  readonly durationMs: number
}

const [system, directory, documents] = process.argv.slice(2) as [SystemName, string, string]
const db = await openDatabase(system, directory)
const data = new DataSet(db, Number(documents))
await data.load()
process.on('message', async ({ workload, warmUpMs, durationMs }: RateRequest) => {
  await data.measure(workload, warmUpMs)
  process.send?.(await data.measure(workload, durationMs))
})
process.once('disconnect', () => db.close())
process.send?.('loaded')
