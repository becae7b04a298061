/** A store's labels as one line of text, for editing. A value that is not one plain word is a JSON string. */
import type { Store } from '../../api/shapes.ts'
import { visible } from '../kv/keys.ts'

const LABEL = /([^\s=]+)=("(?:[^"\\]|\\.)*"|[^\s"]+)(?:\s+|$)/gy

export function labelsText(labels: Store['labels']): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}=${/^[^\s"]+$/.test(value) && visible(value) === value ? value : quoted(value)}`)
    .join(' ')
}

function quoted(value: string): string {
  const escaped = (character: string): string =>
    character.replaceAll(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
  return Array.from(JSON.stringify(value), (each) => (visible(each) === each ? each : escaped(each))).join('')
}

/** Returns undefined for malformed text. */
export function readLabels(text: string): Store['labels'] | undefined {
  const matches = [...text.trim().matchAll(LABEL)]
  if (matches.map(([whole]) => whole).join('') !== text.trim()) return undefined
  try {
    return Object.fromEntries(
      matches.map(([, name, value = '']) => [name, value.startsWith('"') ? JSON.parse(value) : value]),
    )
  } catch {
    // An invalid escape.
    return undefined
  }
}
