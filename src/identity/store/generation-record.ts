/**
 * The format of `stamps.0` and `stamps.1`: JSON `{ format, stamp, stores, setBack, release }`.
 *
 * - `stamp`: the directory's generation.
 * - `stores`: the known peer instances, in their wire representation.
 * - `setBack`: null, or `[reason, replica id or null]` after a rollback.
 * - `release`: the release that wrote the record; absent if that was 0.7.0 or earlier.
 */
import { FieldReader, instanceToPlain, readInstance, type StoreInstance } from '../../protocol/index.ts'
import type { DirectoryRollback } from '../../store/index.ts'

export interface GenerationRecord {
  readonly stamp: number
  readonly stores: readonly StoreInstance[]
  readonly setBack: DirectoryRollback | undefined
  readonly release?: string | undefined
}

const FORMAT = 1

export function writeGenerations({ stamp, stores, setBack, release }: GenerationRecord): string {
  const plain = setBack === undefined ? null : [setBack.reason, setBack.upTo ?? null]
  return JSON.stringify({ format: FORMAT, stamp, stores: stores.map(instanceToPlain), setBack: plain, release })
}

/** Returns undefined if the record is absent or has an unknown format. */
export function readGenerations(text: string | undefined): GenerationRecord | undefined {
  if (text === undefined) return undefined
  const { format, stamp, stores, setBack, release } = JSON.parse(text) as Readonly<Record<string, unknown>>
  if (format !== FORMAT) return undefined
  const fields = new FieldReader([stamp, stores, setBack, release])
  const record = {
    stamp: fields.count(),
    stores: fields.list(readInstance),
    setBack: fields.optional(() => fields.nested(readRollback)),
    release: fields.optional(() => fields.text()),
  }
  return fields.failed ? undefined : record
}

function readRollback(fields: FieldReader): DirectoryRollback {
  return { reason: fields.text(), upTo: fields.optional(() => fields.count()) }
}
