/** The command line of `bench large`. It measures one size after the other, and ends with their ratios. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir, totalmem } from 'node:os'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { diskSpaceOf } from '../../src/storage/index.ts'
import type { ValueKind } from '../load/index.ts'
import { OperatingError } from '../operating-error.ts'
import { durationMs, valuesOption, whole } from '../run/index.ts'
import { withServersAndData } from '../systems/index.ts'
import { VALUE_BYTES } from './data-set.ts'
import type { PhaseResult } from './phase-meter.ts'
import { phaseLines, ratiosOf, summaryLines } from './report.ts'
import { SingleStore } from './single-store.ts'
import { type RunOptions, runPhases } from './size-run.ts'

const RECORDS_MIN = 1_000
const RECORDS_MAX = 1_000_000_000
const RATE_MAX = 100_000
/** A move and a restore each keep two copies, and compaction lags behind both. */
const DISK_FACTOR = 3.5
/** The logs of two stores, and the reserve. */
const DISK_BYTES_FIXED = 3 * 2 ** 30

interface Flags {
  readonly records: string
  readonly engine: string
  readonly values: ValueKind
  readonly rate: string
  readonly idle: string
  readonly dir: string
  readonly json?: string
}

type Print = (line: string) => void

export function addLarge(program: Command, print: Print): void {
  program
    .command('large')
    .description('fill one local store with gigabytes of data, and compare the cost of each operation between sizes')
    .option('--records <list>', 'record counts to compare; each record has 1 KiB', '1000000,10000000')
    .addOption(valuesOption())
    .addOption(
      new Option('--engine <name>', 'storage engine').choices(['classic-level', 'rocksdb']).default('classic-level'),
    )
    .option('--rate <n>', 'foreground requests per second during the move, half of them puts', '500')
    .option('--idle <time>', 'idle time after the load, the restore and the delete; 0 skips these phases', '60s')
    .option('--dir <path>', 'parent of the temporary data directory; needs 3.6 kB per record and 3 GiB', tmpdir())
    .option('--json <file>', 'also write the results as JSON, after each phase')
    .action((flags: Flags) => largeCommand(flags, print))
}

async function largeCommand(flags: Flags, print: Print): Promise<void> {
  const counts = flags.records.split(',').map((word) => whole('--records', word, RECORDS_MIN, RECORDS_MAX))
  const sizes = [...new Set(counts)].sort((a, b) => a - b)
  const options: RunOptions = {
    rate: whole('--rate', flags.rate, 1, RATE_MAX),
    idleMs: durationMs('--idle', flags.idle, 0),
    values: flags.values,
  }
  const { engine } = flags
  const parent = resolve(flags.dir)
  mkdirSync(parent, { recursive: true })
  const disk = await checkDisk(parent, Math.max(...sizes))
  const machine = `Node ${process.version}, ${availableParallelism()} cores, ${gigabytes(totalmem())} of memory, ${disk}`
  const phases: PhaseResult[] = []
  const save = (isComplete: boolean): void => {
    const document = { engine, machine, ...options, isComplete, phases, ratios: ratiosOf(phases) }
    if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(document, null, 2)}\n`)
  }
  // An unwritable file fails before anything is measured.
  save(false)
  print(`${engine}, ${machine}`)
  for (const records of sizes) {
    await withServersAndData(parent, async (children, directory) => {
      const cluster = new SingleStore(children, directory, engine)
      print(`\n${records} records, ${gigabytes(records * VALUE_BYTES)}`)
      await runPhases(cluster, records, options, (result) => {
        phases.push(result)
        for (const line of phaseLines(result)) print(line)
        save(false)
      })
    })
  }
  save(true)
  for (const line of summaryLines(phases)) print(line)
}

/** Describes the disk, whose fullness affects compaction and placement. Throws if the run would not fit. */
async function checkDisk(directory: string, records: number): Promise<string> {
  const space = await diskSpaceOf(directory)
  if (space === undefined) return 'a disk of unknown size'
  const neededBytes = DISK_FACTOR * records * VALUE_BYTES + DISK_BYTES_FIXED
  const free = gigabytes(space.availableBytes)
  if (space.availableBytes >= neededBytes) return `${free} of ${gigabytes(space.capacityBytes)} free on disk`
  throw new OperatingError(
    `${records} records need ${gigabytes(neededBytes)} of disk space, but ${directory} has ${free}; use another --dir or fewer --records`,
  )
}

function gigabytes(bytes: number): string {
  return `${(bytes / 1e9).toFixed(1)} GB`
}
