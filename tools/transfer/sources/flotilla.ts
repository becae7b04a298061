/**
 * A key range of another Flotilla cluster, as the source of a mirror. A transaction can arrive in parts, and no query could
 * notice the wrong total that this leaves. The definitions of collections are therefore read with their totals not ready.
 */
import type { Key } from '../../../shard-map/index.ts'
import { rangeContains } from '../../../src/base/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { keyOf, write } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { clusterIds, type Identity } from '../identity.ts'
import { KeyStream } from '../key-stream.ts'
import { DEFINITION, isUserKey, keyAfter } from '../keys.ts'
import { Changes, type Entry, type KeyPage, type Source } from '../source.ts'

/** Backpressure: the stream is not read while this many changed keys are buffered. */
const CHANGED_MAX = 100_000

export class FlotillaSource implements Source {
  readonly name = 'the source cluster'
  readonly renewsSilently = true
  /** The resume token that covers exactly the changes returned so far. */
  position: string | undefined
  readonly #cluster: ClusterConnection
  readonly #span: KeySpan
  /** The target has no keys of this generation, because a write there stops the mirror. */
  #generation: string | undefined
  #stream: KeyStream | undefined
  #changes = new Changes()

  constructor(cluster: ClusterConnection, span: KeySpan, position: string | undefined) {
    this.#cluster = cluster
    this.#span = span
    this.position = position
  }

  async identify(): Promise<Identity> {
    return { ids: await this.#cluster.retry(() => clusterIds(this.#cluster.session)) }
  }

  async changes(): Promise<Changes> {
    let stream = this.#stream ?? (await this.#follow(this.position))
    stream.check()
    if (stream.isCompacted) {
      const { stderr } = this.#cluster.session.context
      await write(stderr, 'warning: WATCH_COMPACTED: the source no longer has its change history; comparing all keys\n')
      stream = await this.#follow(undefined)
      this.#changes.hasGap = true
    }
    const changes = this.#changes
    this.#changes = new Changes()
    this.position = stream.position
    return changes
  }

  /** The cursor is the first key that has not been listed. */
  async list(cursor = ''): Promise<KeyPage> {
    const { start, end } = this.#span
    for await (const { items, next } of this.#cluster.scanKeys({ start: cursor > start ? cursor : start, end })) {
      const last = items.at(-1)
      if (last !== undefined)
        return { keys: items.map(keyOf).filter(isUserKey), next: next === null ? undefined : keyAfter(keyOf(last)) }
    }
    return { keys: [], next: undefined }
  }

  async read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]> {
    const entries = await this.#cluster.read(keys)
    if (!keys.some((key) => key.endsWith(DEFINITION))) return entries
    const { KnownTotals, newGeneration, ownersOf, withUnreadyTotals } = await import('../collections/known-totals.ts')
    const known = new KnownTotals()
    const owners = ownersOf(keys).filter((name) => rangeContains(this.#span, name + DEFINITION))
    const definitions = owners.length === 0 ? [] : await this.#cluster.read(owners.map((name) => name + DEFINITION))
    for (const [i, name] of owners.entries()) known.add(name, definitions[i]?.value)
    const generation = this.#generation ?? newGeneration()
    this.#generation = generation
    return entries.map((entry, i) =>
      entry && known.definedBy({ key: keys[i] ?? '', value: entry.value }) !== undefined
        ? { ...entry, value: withUnreadyTotals(entry.value, generation) }
        : entry,
    )
  }

  async close(): Promise<void> {
    this.#stream?.close()
  }

  async #follow(from: string | undefined): Promise<KeyStream> {
    this.#stream = new KeyStream(
      this.#cluster,
      this.#span,
      // A key that is missing when the engine reads it was deleted after this change.
      ({ key }) => this.#changes.add(key, true),
      () => this.#changes.keys.size < CHANGED_MAX,
    )
    await this.#stream.open(from)
    return this.#stream
  }
}
