/** The heat map's data model: cells, the visible window and colour intensity. */
import type { Heatmap } from '../../api/shapes.ts'

export type Heat = 'reads' | 'writes' | 'both'

/** A rectangle of time steps and key rows, with exclusive upper bounds. */
export interface Window {
  readonly fromStep: number
  readonly toStep: number
  readonly fromRow: number
  readonly toRow: number
}

export interface Cell {
  readonly step: number
  readonly row: number
}

export class HeatGrid {
  readonly #map: Heatmap
  readonly steps: number
  readonly rows: number
  readonly #fromMs: number

  constructor(map: Heatmap) {
    this.#map = map
    this.steps = Math.min(map.reads.length, map.writes.length)
    // The last bucket may be only an upper bound, without a row.
    this.rows = Math.min(map.buckets.length, Math.max(0, ...map.reads.map((step) => step.length)))
    this.#fromMs = Date.parse(map.from)
  }

  get whole(): Window {
    return { fromStep: 0, toStep: this.steps, fromRow: 0, toRow: this.rows }
  }

  get isEmpty(): boolean {
    return this.steps === 0 || this.rows === 0
  }

  /** Returns operations per second, or null if there is no sample. */
  value(heat: Heat, { step, row }: Cell): number | null {
    const { [step]: { [row]: reads = null } = [] } = this.#map.reads
    const { [step]: { [row]: writes = null } = [] } = this.#map.writes
    if (reads === null || writes === null) return null
    return heat === 'reads' ? reads : heat === 'writes' ? writes : reads + writes
  }

  highest(heat: Heat, window: Window): number {
    let most = 0
    for (let step = window.fromStep; step < window.toStep; step++) {
      for (let row = window.fromRow; row < window.toRow; row++)
        most = Math.max(most, this.value(heat, { step, row }) ?? 0)
    }
    return most
  }

  /** Returns the row's percent-encoded start key. The lowest key is the empty string. */
  start(row: number): string {
    return this.#map.buckets[row] ?? ''
  }

  end(row: number): string | null {
    return this.#map.buckets[row + 1] ?? null
  }

  /** Returns a step's start time. */
  stepMs(step: number): number {
    return this.#fromMs + step * this.#map.stepSeconds * 1000
  }
}

/** Higher values give more of the colour range to lightly loaded cells. */
const CONTRAST = 100

/** Maps load to [0, 1] on a semi-logarithmic scale, so that ranges with a hundredth of the peak remain visible. */
export function intensity(value: number, highest: number): number {
  return highest <= 0 ? 0 : Math.log1p((CONTRAST * value) / highest) / Math.log1p(CONTRAST)
}

/** Clamps a window to the map, keeping at least one cell. */
export function clamped(window: Window, whole: Window): Window {
  const fromStep = clamp(window.fromStep, 0, Math.max(0, whole.toStep - 1))
  const fromRow = clamp(window.fromRow, 0, Math.max(0, whole.toRow - 1))
  return {
    fromStep,
    fromRow,
    toStep: clamp(window.toStep, Math.min(fromStep + 1, whole.toStep), whole.toStep),
    toRow: clamp(window.toRow, Math.min(fromRow + 1, whole.toRow), whole.toRow),
  }
}

/** Zooms in by a factor of two around a cell. */
export function closer(window: Window, { step, row }: Cell, whole: Window): Window {
  const steps = Math.max(1, Math.floor((window.toStep - window.fromStep) / 2))
  const rows = Math.max(1, Math.floor((window.toRow - window.fromRow) / 2))
  const fromStep = clamp(step - Math.floor(steps / 2), 0, whole.toStep - steps)
  const fromRow = clamp(row - Math.floor(rows / 2), 0, whole.toRow - rows)
  return { fromStep, toStep: fromStep + steps, fromRow, toRow: fromRow + rows }
}

/** Returns the rectangle that includes both cells. */
export function between(a: Cell, b: Cell): Window {
  return {
    fromStep: Math.min(a.step, b.step),
    toStep: Math.max(a.step, b.step) + 1,
    fromRow: Math.min(a.row, b.row),
    toRow: Math.max(a.row, b.row) + 1,
  }
}

function clamp(value: number, lowest: number, highest: number): number {
  return Math.max(lowest, Math.min(highest, value))
}
