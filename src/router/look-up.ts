/**
 * Follows the entries of a secondary index: scans a page of them, and gets the keys that their values name. Gateways and
 * native clients run it next to the stores, so that their caller needs one request instead of two.
 *
 * It takes two rounds, and is not atomic. The targets and the guard are read after all entries, so a guard that still has
 * the expected value proves that it had it during the scan. The caller confirms each entry against its target.
 *
 * If one shard holds all entries, its leader serves the second round without another ReadIndex (`confirmedBy`). The keys
 * of any other shard need their own confirmation, in parallel.
 */
import type { Key } from '../../shard-map/index.ts'
import { bytesToLatin1, LIMITS } from '../base/index.ts'
import type { Found } from '../protocol/index.ts'
import type { LookupEntry, LookupRequest, LookupResponse, ScanResponse, SnapshotScan } from './types.ts'

/** The reads of live data or of a snapshot. They bound the size of the response. */
export interface LookupReads {
  scan(request: SnapshotScan): Promise<ScanResponse>
  get(key: Key): Promise<Found | undefined>
  getMany(keys: readonly Key[]): Promise<(Found | undefined)[]>
}

export async function lookUp(reads: LookupReads, request: LookupRequest): Promise<LookupResponse> {
  const { start, end, reverse, itemsMax, targets, guard } = request
  const { items, next } =
    end === `${start}\0`
      ? await readOne(reads, start)
      : await reads.scan({ start, end, reverse, itemsMax, keysOnly: false })
  // Several entries can name one target, which is read once.
  const positions = new Map<Key, number>()
  const keys = [guard]
  const names = items.map(({ value }) => {
    const name = value.length <= LIMITS.keyBytesMax - targets.length ? bytesToLatin1(value) : ''
    if (name !== '' && !positions.has(name)) positions.set(name, keys.push(targets + name) - 1)
    return name
  })
  request.admit?.(keys)
  const found = await reads.getMany(keys)
  const entries = items.map(({ key }, i): LookupEntry => {
    const name = names[i] as Key
    return { key, name, target: name === '' ? undefined : found[positions.get(name) as number]?.value }
  })
  return { entries, guard: found[0], next }
}

/** A get costs a store less than a scan. */
async function readOne(reads: LookupReads, key: Key): Promise<Pick<ScanResponse, 'items' | 'next'>> {
  const found = await reads.get(key)
  return { items: found === undefined ? [] : [{ ...found, key }], next: undefined }
}
