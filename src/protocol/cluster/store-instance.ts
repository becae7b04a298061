/**
 * Store instance announcements, which prevent two processes from acting under one store id. They are published to the
 * store's address and returned by `identify`. The encoding is the format byte 1 and a MessagePack array, to which later
 * releases may append fields:
 *
 *   [store, incarnation, session, directory generation, has data, host, directory, pid, start time in Unix ms]
 */
import type { StoreId } from '../../../shard-map/index.ts'
import { ByteWriter, pack } from '../../machine/index.ts'
import { FieldReader } from '../encoding/field-reader.ts'

/** Identifies a process in diagnostics. */
export interface ProcessInfo {
  readonly host: string
  /** Empty for an in-memory store. */
  readonly directory: string
  readonly pid: number
  /** The start time on the process's own wall clock. */
  readonly sinceMs: number
}

/** One process that runs under a store id. */
export interface StoreInstance {
  readonly store: StoreId
  readonly incarnation: string
  /** Identifies the process's frames. Derived from its initial directory generation; see `transport/session.ts`. */
  readonly session: number
  /** The directory generation. It increases while the store runs, so a stale copy of the directory has a lower one. */
  readonly generation: number
  /** Whether the store has ever had replicas. */
  readonly hasData: boolean
  readonly processInfo: ProcessInfo
}

const FORMAT = 1
/** Longer host names and paths have no diagnostic value. */
const TEXT_CHARS_MAX = 1_000

export function encodeAnnouncement(instance: StoreInstance): Uint8Array {
  const packed = pack(instanceToPlain(instance))
  return new ByteWriter(1 + packed.length).u8(FORMAT).bytes(packed).finish()
}

/** Returns undefined for invalid input or an unknown format. */
export function decodeAnnouncement(bytes: Uint8Array): StoreInstance | undefined {
  if (bytes[0] !== FORMAT) return undefined
  const fields = FieldReader.unpack(bytes.subarray(1))
  const instance = readInstance(fields)
  return fields.failed ? undefined : instance
}

export function instanceToPlain({
  store,
  incarnation,
  session,
  generation,
  hasData,
  processInfo,
}: StoreInstance): unknown[] {
  const { host, directory, pid, sinceMs } = processInfo
  return [store, incarnation, session, generation, hasData, host, directory.slice(0, TEXT_CHARS_MAX), pid, sinceMs]
}

export function readInstance(fields: FieldReader): StoreInstance {
  return {
    store: shortText(fields),
    incarnation: shortText(fields),
    session: fields.count(),
    generation: fields.count(),
    hasData: fields.flag(),
    processInfo: {
      host: shortText(fields),
      directory: shortText(fields),
      pid: fields.count(),
      sinceMs: fields.count(),
    },
  }
}

function shortText(fields: FieldReader): string {
  const text = fields.text()
  if (text.length > TEXT_CHARS_MAX) fields.fail()
  return text
}
