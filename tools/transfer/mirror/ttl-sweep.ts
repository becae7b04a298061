/**
 * Learns the TTLs of the source's keys by scanning them. The scan is repeated only for a source before release 0.4.0,
 * which does not report `touch`.
 */
import type { KeySpan } from '../../../src/protocol/index.ts'
import { keyOf } from '../../cli/index.ts'
import { type ClusterConnection, expiryTime } from '../cluster-connection.ts'
import type { Transfer } from '../engine.ts'
import { isUserKey } from '../keys.ts'
import type { ScanPage } from '../scan.ts'

/** The first sweep runs at full speed. Later ones pause after each page and between sweeps. */
const PAGE_PAUSE_MS = 200
const SWEEP_PAUSE_MS = 2_000
const TOLERANCE_MS = 2_000

export class TtlSweep {
  /** Whether this process has checked the TTL of every key at least once. */
  hasCompleted = false
  readonly #source: ClusterConnection
  readonly #span: KeySpan
  readonly #transfer: Transfer
  #pages: AsyncGenerator<ScanPage> | undefined
  #nextMs = 0

  constructor(source: ClusterConnection, span: KeySpan, transfer: Transfer) {
    this.#source = source
    this.#span = span
    this.#transfer = transfer
  }

  /** Checks one page, if one is due. */
  async step(): Promise<void> {
    const { clock } = this.#source.session.context
    if (this.hasCompleted && clock.nowMs() < this.#nextMs) return
    this.#pages ??= this.#source.scanKeys(this.#span)
    const page = await this.#pages.next()
    const nowMs = clock.nowMs()
    this.#nextMs = nowMs + (page.done === true ? SWEEP_PAUSE_MS : PAGE_PAUSE_MS)
    if (page.done === true) {
      this.hasCompleted = true
      this.#pages = undefined
      return
    }
    for (const item of page.value.items) {
      const expiresAtMs = expiryTime(item.expiresIn, nowMs)
      const key = keyOf(item)
      if (expiresAtMs === undefined || !isUserKey(key)) continue
      const knownMs = this.#transfer.expiryOf(key) ?? Number.POSITIVE_INFINITY
      if (Math.abs(expiresAtMs - knownMs) > TOLERANCE_MS) this.#transfer.refresh(key)
    }
  }
}
