/**
 * Checks the bounds on queues, logs, the overlay and pending calls. It records the peaks, to show which bounds a run
 * has exercised.
 */
import type { Problem, ResourceView } from './views.ts'

export interface HighestUse {
  readonly name: string
  readonly value: number
  readonly valueMax: number
  readonly store: string
}

export class ResourceBounds {
  readonly #highest = new Map<string, HighestUse>()

  observe(resource: ResourceView): Problem {
    const { name, value, valueMax, store } = resource
    const known = this.#highest.get(name)
    if (known === undefined || value > known.value) this.#highest.set(name, { name, value, valueMax, store })
    return value > valueMax ? `${store}: ${name} is ${value}, more than ${valueMax}` : undefined
  }

  /** By name. */
  highest(): readonly HighestUse[] {
    return [...this.#highest.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }
}
