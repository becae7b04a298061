/**
 * The store's side of a cluster format upgrade. It reports the newest format that it reads, marks its data directory
 * when the placement driver asks, and confirms that in its next heartbeat. The driver decides on the upgrade and
 * publishes it through the cluster settings; see `placement/format-upgrade.ts`.
 */
import { FORMAT_BASELINE, FORMAT_FIRST, FORMAT_READ, type Logger } from '../../base/index.ts'
import { formatInUse } from '../../machine/index.ts'
import type { FormatsResponse, StoreFormats } from '../../protocol/index.ts'
import type { FormatMark } from '../../storage/index.ts'
import type { SettingsCache } from './settings-cache.ts'

interface Host {
  readonly options: {
    readonly logger: Logger
    readonly formatMark: FormatMark
    readonly formatRead?: number | undefined
  }
  readonly settings: Pick<SettingsCache, 'follow'>
}

export class Formats {
  readonly #host: Host
  readonly #expediteHeartbeat: () => void
  #inUse = FORMAT_FIRST
  #isMarking = false
  #isTooOld = false

  /** `expediteHeartbeat` triggers an immediate heartbeat. */
  constructor(host: Host, expediteHeartbeat: () => void) {
    this.#host = host
    this.#expediteHeartbeat = expediteHeartbeat
    host.settings.follow((config) => {
      this.#inUse = formatInUse(config)
    })
  }

  /** The format in the cluster's settings. */
  get inUse(): number {
    return this.#inUse
  }

  /** The newest format that this store reads. */
  get reads(): number {
    return this.#host.options.formatRead ?? FORMAT_READ
  }

  /**
   * Must complete before the store has a replica. Leaders use the baseline without asking. A founder holds replicas
   * before it is registered, so its cluster may adopt the newest format without having heard from it.
   */
  async markDirectory(isFounder: boolean): Promise<void> {
    const { formatMark } = this.#host.options
    const format = isFounder ? this.reads : FORMAT_BASELINE
    if (format > formatMark.format) await formatMark.raiseFormat(format)
  }

  /** The format status for the next heartbeat. */
  get report(): StoreFormats {
    return { reads: this.reads, marked: this.#host.options.formatMark.format }
  }

  /** Handles the driver's response to the last report. */
  onResponse({ mark: format }: FormatsResponse): void {
    const { formatMark, logger } = this.#host.options
    if (format <= formatMark.format) return
    if (format > this.reads) {
      const message = `this release reads formats up to ${this.reads} and the cluster uses ${format}: upgrade this store`
      if (!this.#isTooOld) logger.log('error', message)
      this.#isTooOld = true
      return
    }
    if (this.#isMarking) return
    this.#isMarking = true
    formatMark.raiseFormat(format).then(
      () => {
        this.#isMarking = false
        this.#expediteHeartbeat()
      },
      (error: Error) => {
        // The driver repeats the request in its next response.
        this.#isMarking = false
        logger.log('warn', `the directory could not be prepared for format ${format}: ${error.message}`)
      },
    )
  }
}
