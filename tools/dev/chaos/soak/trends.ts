/** Measures resource use through /proc, and decides whether a series of samples has levelled off. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'

const GROWTH_MAX = 1.25
/** Growth below these amounts is noise. */
const TOLERANCE = { MiB: 32, descriptors: 16, ms: 20 }

export interface Series {
  readonly name: string
  readonly unit: keyof typeof TOLERANCE
  readonly samples: number[]
}

/** Compares the medians of the second and the last quarter. The first quarter is the warm-up. */
export function trendOf({ name, unit, samples }: Series): { readonly text: string; readonly isLevel: boolean } {
  const medians = [0, 1, 2, 3].map((quarter) => {
    const part = samples.slice((quarter * samples.length) >> 2, ((quarter + 1) * samples.length) >> 2)
    return part.sort((a, b) => a - b)[part.length >> 1] ?? Number.NaN
  })
  return {
    text: `${name} by quarter: ${medians.map(Math.round).join(', ')} ${unit}`,
    isLevel: Number(medians[3]) <= Math.max(GROWTH_MAX * Number(medians[1]), Number(medians[1]) + TOLERANCE[unit]),
  }
}

/** Excludes mapped files, which the kernel can reclaim. */
export function anonymousMib(pid: number | undefined): number {
  return Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1024
}

export function descriptors(pid: number | undefined): number {
  return readdirSync(`/proc/${pid}/fd`).length
}

export function directoryMib(directory: string): number {
  const sizes = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(
    (file) => statSync(path.join(directory, file), { throwIfNoEntry: false })?.size ?? 0,
  )
  return sizes.reduce((sum, size) => sum + size, 0) / 2 ** 20
}
