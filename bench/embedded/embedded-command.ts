/** The command line of `bench embedded`. It ends with a table of both systems' medians and their ratios. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import type { Command } from 'commander'
import { describeMachine, machineFacts, medianWithRange } from '../compare/index.ts'
import { markdownTable } from '../markdown-table.ts'
import { durationMs, whole } from '../run/index.ts'
import { withServersAndData } from '../systems/index.ts'
import { type ComparisonOptions, compareEmbedded, type Result } from './comparison.ts'
import { SYSTEMS } from './databases.ts'

const DOCUMENTS_MIN = 1_000
const DOCUMENTS_MAX = 10_000_000
const ROUNDS_MAX = 100

type Flags = Record<'documents' | 'rounds' | 'duration' | 'warmUp' | 'idle' | 'dir', string> & { json?: string }
type Print = (line: string) => void

/** `commandLine` is printed with the results. */
export function addEmbedded(program: Command, commandLine: string, print: Print): void {
  program
    .command('embedded')
    .description('measure the start-up, memory, reads and writes of openStore, beside plain classic-level')
    .option('--documents <n>', 'number of JSON documents, of about 500 bytes each', '300000')
    .option('--rounds <n>', 'how often each figure is measured on each system; the order alternates', '5')
    .option('-d, --duration <time>', 'measurement time per workload', '1s')
    .option('--warm-up <time>', 'load before each measurement', '1s')
    .option('--idle <time>', 'pause after the documents are loaded', '8s')
    .option('--dir <path>', 'parent of the temporary data directory', tmpdir())
    .option('--json <file>', 'also write the results as JSON, after each figure')
    .action((flags: Flags) => embeddedCommand(flags, commandLine, print))
}

async function embeddedCommand(flags: Flags, commandLine: string, print: Print): Promise<void> {
  const options: ComparisonOptions = {
    documents: whole('--documents', flags.documents, DOCUMENTS_MIN, DOCUMENTS_MAX),
    rounds: whole('--rounds', flags.rounds, 1, ROUNDS_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    warmUpMs: durationMs('--warm-up', flags.warmUp, 0),
    idleMs: durationMs('--idle', flags.idle, 0),
  }
  const parent = resolve(flags.dir)
  mkdirSync(parent, { recursive: true })
  const machine = await machineFacts(parent, Date.now())
  const versions = SYSTEMS.map((name) => `${name} ${createRequire(import.meta.url)(`${name}/package.json`).version}`)
  const results: Result[] = []
  const save = (isComplete: boolean): void => {
    const document = { machine, versions, ...options, isComplete, results }
    if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(document, null, 2)}\n`)
  }
  // An unwritable file fails before anything is measured.
  save(false)
  print([...describeMachine(machine, versions, commandLine), ''].join('\n'))
  await withServersAndData(parent, (children, directory) =>
    compareEmbedded(children, directory, options, (result) => {
      results.push(result)
      print(`${result.title}: ratio ${result.medianRatio.toFixed(2)}`)
      save(false)
    }),
  )
  save(true)
  print(['', ...markdownTable([['Median (range)', ...SYSTEMS, 'ratio'], ...results.map(rowOf)])].join('\n'))
}

function rowOf({ title, samples, ratios }: Result): string[] {
  return [title, ...SYSTEMS.map((system) => medianWithRange(samples[system])), medianWithRange(ratios, 2)]
}
