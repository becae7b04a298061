/** Formats the results of `bench large`, and compares the sizes. */
import { markdownTable } from '../markdown-table.ts'
import type { PhaseResult } from './phase-meter.ts'

const COLUMNS = [
  ['wallMicrosPerRecord', 'Wall µs/record'],
  ['cpuMicrosPerRecord', 'CPU µs/record'],
  ['residentMb', 'Resident MB'],
  ['anonymousMb', 'Anonymous MB'],
  ['diskMb', 'Disk MB'],
  ['peakDiskMb', 'Peak disk MB'],
  ['writeStallMs', 'Write stall ms'],
] as const

type Figure = (typeof COLUMNS)[number][0]

export interface Ratio {
  readonly phase: string
  readonly size: number
  readonly baseSize: number
  /** Null where the smallest size measured 0. Disk use is compared per record, so 1 means linear growth. */
  readonly figures: Readonly<Record<string, number | null>>
}

/** Divides the figures of each size by those of the first. */
export function ratiosOf(results: readonly PhaseResult[]): Ratio[] {
  return results.flatMap((result) => {
    const base = results.find(({ phase }) => phase === result.phase)
    if (base === undefined || base === result) return []
    const ratioOf = (figure: Figure): number | null => {
      const scale = figure === 'diskMb' || figure === 'peakDiskMb' ? result.size / base.size : 1
      return base[figure] === 0 ? null : result[figure] / base[figure] / scale
    }
    const figures = Object.fromEntries(COLUMNS.map(([figure]) => [figure, ratioOf(figure)]))
    return [{ phase: result.phase, size: result.size, baseSize: base.size, figures }]
  })
}

export function phaseLines(result: PhaseResult): string[] {
  const { scrubber, estimates } = result
  const tool = result.toolResidentMb === 0 ? '' : `, command ${amount(result.toolResidentMb)} MB`
  const tables = scrubber.tables === 0 ? '' : `, ${scrubber.uncheckedTables} of ${scrubber.tables} tables unchecked`
  const details = Object.entries(result.details).map(([name, value]) => `; ${name} ${amount(value)}`)
  const warnings = Object.entries(result.warnings).map(([type, count]) => `${count} ${type}`)
  return [
    `${result.phase}: ${amount(result.seconds)} s; per record ${amount(result.wallMicrosPerRecord)} µs, ${amount(result.cpuMicrosPerRecord)} µs of CPU${details.join('')}`,
    `  memory ${amount(result.residentMb)} MB resident, ${amount(result.anonymousMb)} MB anonymous${tool}; disk ${amount(result.diskMb)} MB, peak ${amount(result.peakDiskMb)} MB; ${result.shards} shards`,
    `  longest write ${amount(result.writeStallMs)} ms; ${result.failedRequests} failed requests; warnings: ${warnings.join(', ') || 'none'}`,
    ...(result.lastFailure === undefined ? [] : [`  last failure: ${result.lastFailure}`]),
    `  scrubber ${amount(scrubber.readMb)} MB${tables}; error of keys and bytes: shard ls ${error(estimates.shardKeys)} and ${error(estimates.shardBytes)}, du ${error(estimates.duKeys)} and ${error(estimates.duBytes)}`,
  ]
}

/** One table for each size, and one of ratios for each size but the first. */
export function summaryLines(results: readonly PhaseResult[]): string[] {
  const titles = COLUMNS.map(([, title]) => title)
  const ratios = ratiosOf(results)
  return [...new Set(results.map(({ size }) => size))].flatMap((size) => {
    const rows = results
      .filter((result) => result.size === size)
      .map((result) => [result.phase, ...COLUMNS.map(([figure]) => amount(result[figure]))])
    const lines = ['', ...markdownTable([[`${size} records`, ...titles], ...rows])]
    const own = ratios.filter((ratio) => ratio.size === size)
    if (own[0] === undefined) return lines
    const header = [`Ratio to ${own[0].baseSize}`, ...titles.map((title) => title.replace(/(isk) MB/, '$1/record'))]
    const ratioRows = own.map(({ phase, figures }) => [
      phase,
      ...COLUMNS.map(([figure]) => figures[figure]?.toFixed(2) ?? ''),
    ])
    return [...lines, '', ...markdownTable([header, ...ratioRows])]
  })
}

function amount(value: number): string {
  return value.toFixed(value > 0 && value < 100 ? 1 : 0)
}

function error(ratio: number): string {
  const percent = Math.round(100 * (ratio - 1))
  return `${percent > 0 ? '+' : ''}${percent}%`
}
