/** Describes the progress of a decommission from the data that the store still holds. */
import type { StoreDocument } from '../../../src/gateway/documents/index.ts'
import { CliError, percentEncode, type Session, shortBytes } from '../../cli/index.ts'
import { RemainingTime } from '../../cli/remaining-time.ts'

export class DecommissionProgress {
  readonly #remaining = new RemainingTime()
  #first: { readonly bytes: number; readonly nowMs: number } | undefined

  /** Returns a suffix for the progress line, which is empty if the store's size is unknown. */
  async describe(session: Session, store: string): Promise<string> {
    const path = `/admin/stores/${percentEncode(Buffer.from(store, 'utf8'))}`
    const response = await session.getJson<StoreDocument>(path).catch((error: unknown) => {
      if (!(error instanceof CliError)) throw error
    })
    if (response === undefined) return ''
    const { bytes, replicas } = response.document
    const nowMs = session.context.clock.nowMs()
    // An unreachable store reports no size.
    if (bytes === null) return this.#first === undefined ? this.#remaining.describe(replicas, nowMs) : ''
    this.#first ??= { bytes, nowMs }
    const rate = Math.round(((this.#first.bytes - bytes) * 1000) / Math.max(1, nowMs - this.#first.nowMs))
    const speed = rate > 0 ? `, ${shortBytes(rate)}/s` : ''
    return `, ${shortBytes(bytes)} to move${speed}${this.#remaining.describe(bytes, nowMs)}`
  }
}
