/**
 * Reduces a source map to one position per generated line. Node decodes a whole map when it first formats a stack
 * trace. With a position per token, that blocks a store's event loop for about 250 ms and retains 18 MiB.
 */
import { SourceMap } from 'node:module'

const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'

export function toLineMap(map, code) {
  const decoded = new SourceMap(map)
  let previous = [0, 0, 0, 0]
  const lines = code.split('\n').map((text, line) => {
    const entry = decoded.findEntry(line, text.length - text.trimStart().length)
    if (entry.originalSource === undefined) return ''
    const position = [0, map.sources.indexOf(entry.originalSource), entry.originalLine, entry.originalColumn]
    const segment = position.map((value, field) => encodeVlq(value - previous[field])).join('')
    previous = position
    return segment
  })
  return { ...map, names: [], mappings: `${lines.join(';')};` }
}

/** The sign is the lowest bit. Each digit holds five bits and a continuation bit. */
function encodeVlq(value) {
  let rest = Math.abs(value) * 2 + (value < 0 ? 1 : 0)
  let text = ''
  for (; rest >= 32; rest >>>= 5) text += BASE64[32 + (rest & 31)]
  return text + BASE64[rest]
}
