/** Compares the keys in the target of a restore with those of the backup. */
import type { Key } from '../../../shard-map/index.ts'
import { RecordCursor } from '../../../src/chunks/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import type { Session } from '../../cli/index.ts'
import { keyOf } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { FEED_CHECKPOINTS, isUserKey } from '../../transfer/keys.ts'
import { scanPages } from '../../transfer/scan.ts'
import { chunksOf, type Partition } from './partitions.ts'

/** A merge join. For each page of the span, yields how many keys the backup also has, and the keys that it lacks. */
export async function* existingKeys(
  session: Session,
  span: KeySpan,
  partitions: readonly Partition[],
  skipped: ReadonlySet<Key>,
): AsyncGenerator<{ readonly shared: number; readonly extra: readonly Key[] }> {
  const restored = keysIn(partitions)
  let next = (await restored.next()).value
  for await (const { items } of scanPages(session, { span, keysOnly: true })) {
    const keys = items.map(keyOf).filter((key) => isUserKey(key) && !skipped.has(key))
    const extra: Key[] = []
    for (const key of keys) {
      while (next !== undefined && next < key) next = (await restored.next()).value
      if (next !== key) extra.push(key)
    }
    yield { shared: keys.length - extra.length, extra }
  }
}

export async function* keysIn(partitions: readonly Partition[]): AsyncGenerator<Key, undefined> {
  for await (const records of chunksOf(partitions))
    for (const cursor = new RecordCursor(records); cursor.next(); ) yield cursor.key
}

/** The keys that the feeds of a cluster maintain. A restore neither counts them as user data nor overwrites them. */
interface Settings {
  readonly feeds?: { readonly value: readonly { readonly name: string; readonly key?: string }[] }
}

/** Returns the checkpoint, lock and health key of each configured feed. Requires a token with the `admin` role. */
export async function feedKeys(session: Session): Promise<ReadonlySet<Key>> {
  const { document } = await withRetries(session, (untilMs) => session.getJson<Settings>('/admin/config', untilMs))
  const checkpoints = (document.feeds?.value ?? []).map(({ name, key = FEED_CHECKPOINTS + name }) => keyOf({ key }))
  return new Set(checkpoints.flatMap((key) => [key, `${key}/lock`, `${key}/health`]))
}
