/**
 * Paints the heat map with one pixel per cell, which the browser scales. Colours come from CSS and follow the theme.
 */
import { type Heat, type HeatGrid, intensity, type Window } from './heat.ts'

const STOPS = 5

export function paintHeat(canvas: HTMLCanvasElement, grid: HeatGrid, window: Window, heat: Heat): void {
  const width = window.toStep - window.fromStep
  const height = window.toRow - window.fromRow
  const context = canvas.getContext('2d')
  if (width < 1 || height < 1 || context === null) return
  if (canvas.width !== width) canvas.width = width
  if (canvas.height !== height) canvas.height = height
  const stops = colourStops(canvas)
  const highest = grid.highest(heat, window)
  const image = context.createImageData(width, height)
  for (let y = 0; y < height; y++) {
    for (let x = 0; x < width; x++) {
      const value = grid.value(heat, { step: window.fromStep + x, row: window.fromRow + y })
      // Cells without data stay transparent.
      if (value !== null) image.data.set(colourAt(stops, intensity(value, highest)), (y * width + x) * 4)
    }
  }
  context.putImageData(image, 0, 0)
}

type Colour = readonly [red: number, green: number, blue: number]

/** Resolves `--heat-0` to `--heat-4` for the current theme. */
function colourStops(canvas: HTMLCanvasElement): Colour[] {
  const probe = document.createElement('i')
  canvas.parentElement?.append(probe)
  const stops = Array.from({ length: STOPS }, (_, position): Colour => {
    probe.style.setProperty('color', `var(--heat-${position})`)
    const [red = 0, green = 0, blue = 0] = (getComputedStyle(probe).color.match(/[\d.]+/g) ?? []).map(Number)
    return [red, green, blue]
  })
  probe.remove()
  return stops
}

function colourAt(stops: readonly Colour[], part: number): readonly number[] {
  const position = part * (stops.length - 1)
  const lower = Math.min(Math.floor(position), stops.length - 2)
  const [from, to] = [stops[lower] ?? [0, 0, 0], stops[lower + 1] ?? [0, 0, 0]]
  const mix = (index: 0 | 1 | 2): number => Math.round(from[index] + (to[index] - from[index]) * (position - lower))
  return [mix(0), mix(1), mix(2), 255]
}
