/** A key range of another Flotilla cluster, as the source of a mirror. */
import type { Key } from '../../../shard-map/index.ts'
import type { KeySpan } from '../../../src/protocol/index.ts'
import { tokenRevision } from '../../../src/router/index.ts'
import { keyOf, write } from '../../cli/index.ts'
import type { ClusterConnection } from '../cluster-connection.ts'
import { clusterIds, type Identity } from '../identity.ts'
import { KeyStream } from '../key-stream.ts'
import { isUserKey, keyAfter } from '../keys.ts'
import { Changes, type Entry, type KeyPage, type Source } from '../source.ts'

/** Backpressure: the watch is not read while this many changed keys are buffered. */
const CHANGED_MAX = 100_000
/** An idle watch reports progress rarely, but a new connection reports it at once. */
const IDLE_MS = 500

export class FlotillaSource implements Source {
  readonly name = 'the source cluster'
  readonly renewsSilently = true
  /** The resume token that covers exactly the changes returned so far. */
  position: string | undefined
  readonly #cluster: ClusterConnection
  readonly #span: KeySpan
  #stream: KeyStream | undefined
  #changes = new Changes()

  constructor(cluster: ClusterConnection, span: KeySpan, position: string | undefined) {
    this.#cluster = cluster
    this.#span = span
    this.position = position
  }

  get reportsTouches(): boolean {
    return this.#stream?.reportsTouches === true
  }

  identify(): Promise<Identity> {
    return this.#cluster.retry(async () => {
      const ids = await clusterIds(this.#cluster.session)
      if (ids.length > 0) return { ids }
      // An older release reports no ids, but the revisions of a new cluster start again from zero.
      return { ids, revision: tokenRevision(this.#span, await this.#cluster.position(this.#span)) }
    })
  }

  async changes(): Promise<Changes> {
    let stream = this.#stream ?? (await this.#watch(this.position))
    stream.check()
    if (stream.isCompacted) {
      const { stderr } = this.#cluster.session.context
      await write(stderr, 'warning: WATCH_COMPACTED: the source no longer has its change history; comparing all keys\n')
      stream = await this.#watch(undefined)
      this.#changes.hasGap = true
    }
    const changes = this.#changes
    this.#changes = new Changes()
    this.position = stream.position
    return changes
  }

  /** Makes an idle watch report its position. */
  requestProgress(): void {
    if (this.#stream !== undefined && this.#stream.silentMs >= IDLE_MS) this.#stream.reconnect()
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

  read(keys: readonly Key[]): Promise<readonly (Entry | undefined)[]> {
    return this.#cluster.read(keys)
  }

  async close(): Promise<void> {
    this.#stream?.close()
  }

  async #watch(from: string | undefined): Promise<KeyStream> {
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
