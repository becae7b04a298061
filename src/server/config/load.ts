/**
 * Loads the configuration. Each setting comes from one source, in this order of precedence: flags, environment, file,
 * default. All errors are reported together, with locations and without secrets.
 */
import type { z } from 'zod'
import { readTextFile } from '../runtime/read-text-file.ts'
import { type Assignment, type Layer, onLine } from './assignment.ts'
import { conflicts, type Finding, gatewayWarnings, storeWarnings } from './cross-checks.ts'
import { dependentDefaults } from './dependent-defaults.ts'
import { readFileLayer } from './file-layer.ts'
import { readObjectLayer } from './object-layer.ts'
import { type Config, configSchema } from './schema.ts'
import { SETTINGS, type Setting, setAt, type Tree } from './settings.ts'
import { shownValue } from './shown-value.ts'
import { readEnvironmentLayer, readFlagLayer } from './text-layer.ts'
import { unknownKey } from './unknown-key.ts'

export type SettingSource = 'default' | 'file' | 'env' | 'flag'

export interface LoadOptions {
  /** The path of a YAML or JSON file. */
  readonly file?: string
  /** Configuration text to use instead of reading a file. */
  readonly text?: string
  /** Makes an empty `file` an error instead of a warning, unless another source sets something. */
  readonly needsSettings?: boolean
  /** Unparsed values by setting name, as in `--set`. */
  readonly flags?: Readonly<Record<string, string>>
  readonly env: Readonly<Record<string, string | undefined>>
  /** Suppresses the warnings that apply only to stores. */
  readonly isWithoutStore?: boolean
}

export type LoadResult =
  | {
      readonly ok: true
      readonly config: Config
      /** The source of every setting, by name. */
      readonly sources: ReadonlyMap<string, SettingSource>
      /** Messages about settings that are valid but risky or ineffective. */
      readonly warnings: readonly string[]
    }
  | { readonly ok: false; readonly errors: readonly string[] }

export function loadConfig(options: LoadOptions): LoadResult {
  const merge = (layers: readonly Layer[]): LoadResult =>
    mergeLayers(layers, options.isWithoutStore === true ? gatewayWarnings : storeWarnings)
  const { file, text } = options
  const others = [readEnvironmentLayer(options.env), readFlagLayer(options.flags ?? {})]
  if (text !== undefined) return merge([readFileLayer(text, file ?? 'the text'), ...others])
  if (file === undefined) return merge(others)
  const read = readTextFile(file)
  if (!read.ok) return { ok: false, errors: [`${file}${read.line === undefined ? '' : `:${read.line}`}: ${read.why}`] }
  const layer = readFileLayer(read.text, file)
  if (!isEmptyLayer(layer)) return merge([layer, ...others])
  // The file may have been truncated by a full disk. A store would then start with a default id and directory.
  const emptyFileMessage = `${file}: sets nothing: the file is empty or contains only comments`
  if (options.needsSettings === true && others.every(isEmptyLayer)) return { ok: false, errors: [emptyFileMessage] }
  const merged = merge(others)
  return merged.ok ? { ...merged, warnings: [emptyFileMessage, ...merged.warnings] } : merged
}

/** Loads a store's configuration from an object only. `origin` prefixes error messages. */
export function loadSettings(settings: object, origin: string): LoadResult {
  return mergeLayers([readObjectLayer(settings, origin)], storeWarnings)
}

function isEmptyLayer({ assignments, errors }: Layer): boolean {
  return assignments.length === 0 && errors.length === 0
}

/** Later layers take precedence. */
function mergeLayers(layers: readonly Layer[], warningsFor: (config: Config) => readonly Finding[]): LoadResult {
  const errors = layers.flatMap((layer) => layer.errors)
  // Overridden values are validated too.
  const assignments = layers.flatMap((layer) => layer.assignments)
  errors.push(...assignments.flatMap(errorsOf))
  if (errors.length > 0) return { ok: false, errors }
  const effective = new Map(assignments.map((assignment) => [assignment.name, assignment]))
  const config = effectiveConfig(effective)
  const wrong = conflicts(config)
  if (wrong.length > 0) return { ok: false, errors: wrong.map((finding) => located(finding, effective)) }
  const sources = new Map(
    [...SETTINGS.keys()].map((name): [string, SettingSource] => [name, effective.get(name)?.source ?? 'default']),
  )
  const warnings = warningsFor(config).map((finding) => located(finding, effective))
  return { ok: true, config, sources, warnings }
}

function effectiveConfig(assignments: ReadonlyMap<string, Assignment>): Config {
  const tree: Tree = {}
  const given = (name: string): unknown => assignments.get(name)?.value ?? SETTINGS.get(name)?.default
  for (const name of SETTINGS.keys()) setAt(tree, name, assignments.get(name)?.value)
  for (const [name, value] of dependentDefaults(given)) if (!assignments.has(name)) setAt(tree, name, value)
  return configSchema.parse(tree)
}

function errorsOf(assignment: Assignment): string[] {
  const setting = SETTINGS.get(assignment.name)
  if (setting === undefined) return []
  const parsed = setting.schema.safeParse(assignment.value)
  if (parsed.success) return []
  // A union reports one issue per branch, so remove duplicates.
  return [...new Set(parsed.error.issues.flatMap((issue) => formatIssue(assignment, setting, issue)))]
}

function formatIssue(assignment: Assignment, setting: Setting, issue: z.core.$ZodIssue): string[] {
  if (issue.code === 'unrecognized_keys') {
    return issue.keys.map((key) =>
      unknownKey(assignment.locationOfKey(issue.path, key), setting.name, key, setting.leaf.keys ?? []),
    )
  }
  const location = assignment.locationOf(issue.path)
  const name = [setting.name, ...issue.path.map(String)].join('.')
  const value = shownValue(setting, valueAt(assignment.value, issue.path))
  return [
    `${location.text}: ${name}${onLine(location)} is ${value}; it must be ${expectedOf(issue) ?? setting.leaf.expected}`,
  ]
}

/** Returns the more specific requirement of a nested value, if it has one. */
function expectedOf(issue: z.core.$ZodIssue): string | undefined {
  const expected: unknown = issue.code === 'custom' ? issue.params?.expected : undefined
  return typeof expected === 'string' ? expected : undefined
}

function valueAt(value: unknown, path: readonly PropertyKey[]): unknown {
  let inner = value
  for (const key of path) {
    inner = typeof inner === 'object' && inner !== null ? (inner as Record<PropertyKey, unknown>)[key] : undefined
  }
  return inner
}

/** Formats a finding with its source location. */
function located({ name, message }: Finding, assignments: ReadonlyMap<string, Assignment>): string {
  const location = assignments.get(name)?.location
  return location === undefined ? `${name} ${message}` : `${location.text}: ${name}${onLine(location)} ${message}`
}
