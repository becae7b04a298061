/** LevelDB's write-ahead logs. Each memtable has one, and they are replayed in the order of their numbers. */
import { promises as fs } from 'node:fs'

/** In ascending order. */
export async function logNumbers(directory: string): Promise<number[]> {
  const names = (await fs.readdir(directory)).filter((name) => /^[0-9]+\.log$/.test(name))
  return names.map((name) => Number.parseInt(name, 10)).sort((a, b) => a - b)
}
