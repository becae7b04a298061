/**
 * The dynamic cluster settings in the placement state machine, with their version and history. Values are opaque here;
 * the proposer validates them.
 */

import { recordKindOf } from '../../base/index.ts'
import { readSettings } from './command.ts'
import type { ClusterConfig, ConfigChange, JsonValue, PlacementCommand, PlacementResult } from './types.ts'

/** The history is short because it is part of every saved state. */
const HISTORY_MAX = 100
const BY_CHARS_MAX = 200

export class ConfigState {
  #version = 0
  #settings: ReadonlyMap<string, JsonValue> = new Map()
  /** Oldest first. */
  #history: readonly ConfigChange[] = []

  /** An immutable view of the current settings. */
  get config(): ClusterConfig {
    return { version: this.#version, settings: this.#settings }
  }

  get history(): readonly ConfigChange[] {
    return this.#history
  }

  restore(version: number, settings: Iterable<readonly [string, JsonValue]>, history: readonly ConfigChange[]): void {
    this.#version = version
    this.#settings = new Map(settings)
    this.#history = history.filter(isInHistory)
  }

  /** A no-op neither increments the version nor enters the history. */
  apply(command: PlacementCommand & { kind: 'configure' }): PlacementResult {
    const { expectedVersion, by = '', atMs = 0 } = command
    if (expectedVersion !== undefined && expectedVersion !== this.#version) {
      const message = `the settings are at version ${this.#version}, not ${expectedVersion}`
      return { kind: 'refused', reason: 'config-conflict', message }
    }
    const next = new Map(this.#settings)
    const changed: (readonly [string, JsonValue, JsonValue])[] = []
    for (const [name, value] of command.settings) {
      const before = next.get(name) ?? null
      if (isSame(before, value)) continue
      changed.push([name, before, value])
      if (value === null) next.delete(name)
      else next.set(name, value)
    }
    if (changed.length > 0) {
      this.#settings = next
      this.#version++
      const change: ConfigChange = { version: this.#version, atMs, by: by.slice(0, BY_CHARS_MAX), settings: changed }
      this.#history = [...this.#history, change].filter(isInHistory).slice(-HISTORY_MAX)
    }
    return { kind: 'configured', version: this.#version }
  }
}

function isInHistory({ settings }: ConfigChange): boolean {
  return settings.every(([name]) => recordKindOf(name)?.isInHistory ?? true)
}

/** Equal objects with a different property order count as changed, which only costs a version. */
function isSame(a: JsonValue, b: JsonValue): boolean {
  return JSON.stringify(a) === JSON.stringify(b)
}

/** Layout: [[version, atMs, by, [[name, old value or null], ...], [[name, new value or null], ...]], ...] */
export function configHistoryToPlain(history: readonly ConfigChange[]): readonly unknown[] {
  return history.map(({ version, atMs, by, settings }) => [
    version,
    atMs,
    by,
    settings.map(([name, before]) => [name, before]),
    settings.map(([name, , value]) => [name, value]),
  ])
}

/** Returns undefined for invalid input. A saved state without a history yields an empty one. */
export function configHistoryFromPlain(plain: unknown): ConfigChange[] | undefined {
  if (plain === undefined || plain === null) return []
  if (!Array.isArray(plain) || plain.length > HISTORY_MAX) return undefined
  const history: ConfigChange[] = []
  for (const item of plain as unknown[]) {
    const [version, atMs, by, beforePlain, afterPlain] = Array.isArray(item) ? (item as unknown[]) : []
    const before = Array.isArray(beforePlain) ? readSettings(beforePlain) : undefined
    const after = Array.isArray(afterPlain) ? readSettings(afterPlain) : undefined
    if (!isCount(version) || !isCount(atMs) || typeof by !== 'string' || by.length > BY_CHARS_MAX) return undefined
    if (before === undefined || after === undefined || before.length !== after.length) return undefined
    const settings = after.map(([name, value], index) => [name, before[index]?.[1] ?? null, value] as const)
    history.push({ version, atMs, by, settings })
  }
  return history
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
