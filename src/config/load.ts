import type { Layer } from './assignment.ts'
import { gatewayWarnings, storeWarnings } from './cross-checks.ts'
import { readFileLayer } from './file-layer.ts'
import { type LoadResult, mergeLayers } from './merge.ts'
import { readTextFile } from './read-text-file.ts'
import { readEnvironmentLayer, readFlagLayer } from './text-layer.ts'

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

export function loadConfig(options: LoadOptions): LoadResult {
  const merge = (layers: readonly Layer[]): LoadResult =>
    mergeLayers(layers, options.isWithoutStore === true ? gatewayWarnings : storeWarnings)
  const { file, text } = options
  const others = [readEnvironmentLayer(options.env), readFlagLayer(options.flags ?? {})]
  if (text !== undefined) return merge([readFileLayer(text, file ?? 'the text'), ...others])
  if (file === undefined) return merge(others)
  const read = readTextFile(file)
  if (!read.ok) return { ok: false, errors: [`${file}: ${read.why}`] }
  const layer = readFileLayer(read.text, file)
  if (!isEmptyLayer(layer)) return merge([layer, ...others])
  // The file may have been truncated by a full disk. A store would then start with a default id and directory.
  const emptyFileMessage = `${file}: sets nothing: the file is empty or contains only comments`
  if (options.needsSettings === true && others.every(isEmptyLayer)) return { ok: false, errors: [emptyFileMessage] }
  const merged = merge(others)
  return merged.ok ? { ...merged, warnings: [emptyFileMessage, ...merged.warnings] } : merged
}

function isEmptyLayer({ assignments, errors }: Layer): boolean {
  return assignments.length === 0 && errors.length === 0
}
