/** The command line of `bench bulk`. */
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import type { ValueKind } from '../load/index.ts'
import { UsageError, valuesOption, whole } from '../run/index.ts'

/** In the order in which they run. The data is always loaded. */
const PARTS = [
  'load',
  'gets',
  'du',
  'restart',
  'backup',
  'backup-p99',
  'fill',
  'fill-p99',
  'repair',
  'repair-p99',
  'balance',
  'balance-p99',
  'delete',
  'restore',
  'restore-to-dir',
] as const
const SYSTEMS = ['flotilla', 'etcd'] as const
const FORMATS = ['ndjson', 'binary'] as const

export interface BulkOptions {
  readonly keys: number
  readonly engine: string
  readonly values: ValueKind
  readonly systems: readonly (typeof SYSTEMS)[number][]
  readonly parts: readonly (typeof PARTS)[number][]
  readonly formats: readonly (typeof FORMATS)[number][]
  readonly rate: number
  readonly dir: string
}

export function addBulk(program: Command, action: (options: BulkOptions) => Promise<void>): void {
  program
    .command('bulk')
    .description('start local clusters and measure loading, backup, restore, replica moves and range deletion')
    .option('--keys <n>', 'number of keys, each with 256 bytes of text', '1000000')
    .addOption(valuesOption())
    .addOption(
      new Option('--engine <name>', "Flotilla's engine").choices(['classic-level', 'rocksdb']).default('classic-level'),
    )
    .option('--systems <list>', 'systems to measure', SYSTEMS.join(','))
    .option('--parts <list>', 'parts to measure; load always runs', PARTS.join(','))
    .option('--formats <list>', "Flotilla's backup formats", FORMATS.join(','))
    .option('--rate <n>', 'foreground requests per second in the p99 parts, half of them puts', '500')
    .option('--dir <path>', 'parent of the temporary data directory; needs about 3 kB per key', tmpdir())
    .action((flags: Record<keyof BulkOptions, string> & Pick<BulkOptions, 'values'>) =>
      action({
        ...flags,
        dir: resolve(flags.dir),
        keys: whole('--keys', flags.keys, 1, 1_000_000_000),
        rate: whole('--rate', flags.rate, 1, 100_000),
        systems: subset('--systems', flags.systems, SYSTEMS),
        parts: subset('--parts', flags.parts, PARTS),
        formats: subset('--formats', flags.formats, FORMATS),
      }),
    )
}

export function subset<Name extends string>(flag: string, list: string, names: readonly Name[]): Name[] {
  const chosen = list.split(',')
  const unknown = chosen.find((name) => !names.includes(name as Name))
  if (unknown !== undefined) throw new UsageError(`${flag} must list some of ${names.join(', ')}, but has "${unknown}"`)
  return names.filter((name) => chosen.includes(name))
}
