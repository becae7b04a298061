/**
 * A store's metric history: 10-second samples for one day in `history/figures-10s.ring`, and 2-minute samples for two
 * weeks in `history/figures-120s.ring`. A crash or a corrupt file loses only samples.
 */
import { mkdir } from 'node:fs/promises'
import path from 'node:path'
import { FIGURE_NAMES, FIGURES, type FigureName } from '../../base/index.ts'
import { COLUMNS, MetricFile } from './metric-file.ts'

export const HISTORY_STEP_MS = 10_000
const DAY_MS = 86_400_000
export const HISTORY_RETENTION_MS = 14 * DAY_MS
/** The number of fine steps per coarse step. */
const FOLD = 12
const COARSE_MS = HISTORY_STEP_MS * FOLD

export type Figures = Readonly<Partial<Record<FigureName, number | undefined>>>

/** Selects `steps` intervals of `stepMs`. `fromMs` must be a multiple of `stepMs`. */
export interface MetricQuery {
  readonly fromMs: number
  readonly stepMs: number
  readonly steps: number
  readonly names: readonly FigureName[]
}

export class MetricHistory {
  readonly #fine: MetricFile
  readonly #coarse: MetricFile

  private constructor(fine: MetricFile, coarse: MetricFile) {
    this.#fine = fine
    this.#coarse = coarse
  }

  /** Keeps the history in memory if `directory` is undefined. Rejects with a file system error. */
  static async open(directory: string | undefined, wallMs: number): Promise<MetricHistory> {
    if (directory !== undefined) await mkdir(directory, { recursive: true })
    const file = (stepMs: number, retentionMs: number): Promise<MetricFile> => {
      const name = `figures-${stepMs / 1000}s.ring`
      return MetricFile.open(
        directory === undefined ? undefined : path.join(directory, name),
        stepMs,
        retentionMs / stepMs,
      )
    }
    const fine = await file(HISTORY_STEP_MS, DAY_MS)
    const history = new MetricHistory(fine, await file(COARSE_MS, HISTORY_RETENTION_MS))
    await history.#catchUp(wallMs)
    return history
  }

  /** Records the sample of the step that has just ended. */
  async write(wallMs: number, figures: Figures): Promise<void> {
    // Round, because the timer may fire slightly early or late.
    const step = Math.round(wallMs / HISTORY_STEP_MS) - 1
    const values = Float32Array.from({ length: COLUMNS }, (_, column) => {
      const name = FIGURE_NAMES[column]
      return (name === undefined ? undefined : figures[name]) ?? Number.NaN
    })
    await this.#fine.write(step, values)
    if ((step + 1) % FOLD === 0) await this.#fold(Math.floor(step / FOLD))
  }

  /** Returns one value per step for each metric, or null if there is no sample. */
  async read({ fromMs, stepMs, steps, names }: MetricQuery): Promise<Record<string, (number | null)[]>> {
    const endMs = fromMs + steps * stepMs
    const first = Math.floor(fromMs / COARSE_MS)
    const end = Math.ceil(endMs / COARSE_MS)
    const fine = await this.#fine.read(first * FOLD, end * FOLD)
    const coarse = await this.#coarse.read(first, end)
    // A gap between fine samples means that the store was down, so do not fill it from coarse samples.
    for (const step of fine.keys()) coarse.delete(Math.floor(step / FOLD))
    const columns = names.map((name) => ({ name, column: FIGURE_NAMES.indexOf(name), values: [] as (number | null)[] }))
    for (let fromStepMs = fromMs; fromStepMs < endMs; fromStepMs += stepMs) {
      const within = rowsOf(fine, HISTORY_STEP_MS, fromStepMs, stepMs)
      const rows = within.length > 0 ? within : rowsOf(coarse, COARSE_MS, fromStepMs, stepMs)
      for (const { name, column, values } of columns) values.push(shownValue(joined(rows, name, column)))
    }
    return Object.fromEntries(columns.map(({ name, values }) => [name, values]))
  }

  async close(): Promise<void> {
    await this.#fine.close()
    await this.#coarse.close()
  }

  /** Writes the coarse samples that the previous process did not complete. */
  async #catchUp(wallMs: number): Promise<void> {
    const now = Math.floor(wallMs / COARSE_MS)
    const first = now - DAY_MS / COARSE_MS + 1
    const known = await this.#coarse.read(first, now)
    const fine = await this.#fine.read(first * FOLD, now * FOLD)
    const missing = new Set([...fine.keys()].map((step) => Math.floor(step / FOLD)))
    for (const step of missing) if (!known.has(step)) await this.#fold(step)
  }

  async #fold(step: number): Promise<void> {
    const rows = [...(await this.#fine.read(step * FOLD, (step + 1) * FOLD)).values()]
    const values = Float32Array.from({ length: COLUMNS }, (_, column) => {
      const name = FIGURE_NAMES[column]
      return name === undefined ? Number.NaN : joined(rows, name, column)
    })
    await this.#coarse.write(step, values)
  }
}

/** Returns the rows that overlap a time span. */
function rowsOf(rows: Map<number, Float32Array>, rowMs: number, fromMs: number, spanMs: number): Float32Array[] {
  const found: Float32Array[] = []
  for (let step = Math.floor(fromMs / rowMs); step * rowMs < fromMs + spanMs; step++) {
    const row = rows.get(step)
    if (row !== undefined) found.push(row)
  }
  return found
}

/** Aggregates one column. Returns NaN if no row has a value. */
function joined(rows: readonly Float32Array[], name: FigureName, column: number): number {
  const known = rows.map((row) => row[column] as number).filter((value) => !Number.isNaN(value))
  if (known.length === 0) return Number.NaN
  if (FIGURES[name].joined === 'max') return Math.max(...known)
  return known.reduce((sum, value) => sum + value, 0) / known.length
}

/** Four significant digits are enough for a chart, and keep responses small. */
function shownValue(value: number): number | null {
  return Number.isFinite(value) ? Number(value.toPrecision(4)) : null
}
