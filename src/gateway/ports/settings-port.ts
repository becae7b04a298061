/**
 * The gateway's view of the configuration. The composition root provides the schema, and the gateway treats cluster
 * settings as opaque.
 */
import type { OperateRequest } from '../../protocol/index.ts'

/** By dotted name. */
export type ClusterSettings = ReadonlyMap<string, unknown>

/** By dotted name: `{value, default, source, dynamic, unit?, text?}`. */
export type SettingsView = Readonly<Record<string, unknown>>

export type SettingsPlan =
  | {
      readonly ok: true
      readonly changes: Extract<OperateRequest, { readonly what: 'configure' }>['settings']
      /** The patched settings with their new values. */
      readonly shown: SettingsView
    }
  /** Human-readable error messages. */
  | { readonly ok: false; readonly errors: readonly string[] }

export interface SettingsPort {
  /** The last known cluster settings. */
  readonly cache: ClusterSettings
  /** Applies settings from the placement driver if they are newer. */
  update(version: number, settings: ClusterSettings): void
  /** This store's effective settings, given these cluster settings. */
  show(cluster: ClusterSettings): SettingsView
  /** Evaluates a merge patch without applying it. */
  plan(cluster: ClusterSettings, patch: unknown): SettingsPlan
  /** Redacts secrets. */
  display(name: string, value: unknown): unknown
}

/** Whether the gateway's stored tokens include every revocation that its process has heard of. */
export interface RevocationsPort {
  /** The latest revocation that they include. */
  readonly applied: number
  readonly isBehind: boolean
  /** Resolves once `isBehind` is false, or after `waitMs`. */
  catchUp(waitMs: number): Promise<void>
}
