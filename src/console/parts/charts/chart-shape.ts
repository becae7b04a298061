/** Computes chart paths and axis limits. */
export const CHART_WIDTH = 600
export const CHART_HEIGHT = 110

/** Null values leave gaps, and an isolated point becomes a short segment. */
export function pathOf(values: readonly (number | null)[], top: number, x: (step: number) => number): string {
  let path = ''
  let isDrawing = false
  for (const [step, value] of values.entries()) {
    if (value === null) {
      isDrawing = false
      continue
    }
    const y = CHART_HEIGHT - 1 - (CHART_HEIGHT - 4) * (value / top)
    const point = `${x(step).toFixed(1)},${y.toFixed(1)}`
    path += isDrawing ? `L${point}` : `M${point}h0.1`
    isDrawing = true
  }
  return path
}

/** Rounds up to 1, 2 or 5 times a power of ten. With `isBinary`, rounds within the value's binary unit. */
export function niceTop(highest: number, isBinary = false): number {
  if (highest <= 0) return 1
  if (isBinary && highest >= 1_024) return 1_024 * niceTop(highest / 1_024, true)
  const power = 10 ** Math.floor(Math.log10(highest))
  const factor = [1, 2, 5, 10].find((each) => each * power >= highest * 0.999_999) ?? 10
  return factor * power
}
