/**
 * Propagates a trace context to followers. The note precedes the traced entry on the Raft lane and names the parent
 * span.
 *
 *   0   1  2, where a Raft message has its format    20  16  trace id
 *   1   1  format: 1                                 36   8  span id
 *   2   6  group
 *   8   6  index      14  6  term
 */
import type { TraceContext } from '../../base/index.ts'
import { ByteReader, ByteWriter } from '../../machine/index.ts'
import { readTraceContext, TRACE_CONTEXT_BYTES, writeTraceContext } from '../encoding/trace-context-codec.ts'

/** The first byte, which distinguishes a note from a Raft message. */
const MARK = 2
const FORMAT = 1
const BYTES = 20 + TRACE_CONTEXT_BYTES

export interface TraceNote {
  readonly group: number
  readonly index: number
  readonly term: number
  readonly context: TraceContext
}

export function encodeTraceNote({ group, index, term, context }: TraceNote): Uint8Array {
  const writer = new ByteWriter(BYTES).u8(MARK).u8(FORMAT).u48(group).u48(index).u48(term)
  return writeTraceContext(writer, context).finish()
}

export function isTraceNote(item: Uint8Array): boolean {
  return item[0] === MARK
}

/** Returns undefined for invalid input or a newer format, which only loses a span. */
export function decodeTraceNote(item: Uint8Array): TraceNote | undefined {
  const reader = new ByteReader(item)
  if (reader.u8() !== MARK || reader.u8() !== FORMAT) return undefined
  const note = { group: reader.u48(), index: reader.u48(), term: reader.u48() }
  const context = readTraceContext(reader)
  return context === undefined || !reader.isComplete ? undefined : { ...note, context }
}
