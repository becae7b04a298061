/** The timed script, with the arguments SYSTEM and DIRECTORY. Its last line is its resident memory in bytes. */
import { openDatabase, type SystemName } from './databases.ts'

const [system, directory] = process.argv.slice(2) as [SystemName, string]
const db = await openDatabase(system, directory)
// Each run writes another value, so that it cannot pass by reading that of an earlier run.
const written = Buffer.from(`${process.pid} ${Date.now()}`)
await db.put('script', written)
const read = await db.get('script')
if (read === undefined || !written.equals(read)) throw new Error('the get did not return the value of the put')
const residentBytes = process.memoryUsage.rss()
await db.close()
console.log(residentBytes)
