/**
 * The canonical fingerprint of a command, which ignores the order of object keys. Receipts hold it in addition to the
 * router's fingerprint of the exact text, which is the only one that 0.3 stores and compares.
 */
import { contentHash, utf8Encode } from '../base/index.ts'
import type { MachineCommand } from '../protocol/index.ts'

export function canonicalFingerprint({ machine, command, namespaceBytes, prefixes }: MachineCommand): number {
  return contentHash(
    utf8Encode(JSON.stringify([machine, namespaceBytes, prefixes.toSorted()]) + canonicalText(command)),
  )
}

function canonicalText(json: string): string {
  try {
    return serialise(JSON.parse(json))
  } catch {
    // A command that is malformed, or nested too deeply, matches only its exact text.
    return json
  }
}

function serialise(value: unknown): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map(serialise).join()}]`
  const fields = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${serialise(field)}`).join()}}`
}
