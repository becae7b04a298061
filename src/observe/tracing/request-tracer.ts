/**
 * Samples requests and generates trace and span ids. A caller's sampling decision is honoured. Other requests are
 * sampled by ratio, with a rate limit that keeps tracing cheap under load.
 */
import type { Clock, Random, SpanRecord, TraceContext, Tracer } from '../../base/index.ts'

/** Receives completed spans. `export` must not block or throw. */
export interface SpanExporter {
  export(span: SpanRecord): void
  /** Flushes queued spans. */
  close(): Promise<void>
}

export interface RequestTracerOptions {
  readonly clock: Clock
  readonly random: Random
  readonly exporter: SpanExporter
  /** The fraction of requests without a trace parent to sample, from 0 to 1. */
  readonly ratio: number
}

const OWN_TRACES_PER_SECOND_MAX = 50
const RATIO_STEPS = 1_000_000

export class RequestTracer implements Tracer {
  readonly isOn = true
  readonly #options: RequestTracerOptions
  #windowStartMs = Number.NEGATIVE_INFINITY
  #startedInWindow = 0

  constructor(options: RequestTracerOptions) {
    this.#options = options
  }

  begin(caller: { readonly traceId: string; readonly isSampled: boolean } | undefined): TraceContext | undefined {
    if (caller !== undefined) return caller.isSampled ? this.#context(caller.traceId) : undefined
    const { random, ratio } = this.#options
    if (ratio <= 0 || random.below(RATIO_STEPS) >= ratio * RATIO_STEPS || this.#isFull()) return undefined
    return this.#context(this.#word() + this.#word() + this.#word() + this.#word())
  }

  child({ traceId }: TraceContext): TraceContext {
    return this.#context(traceId)
  }

  record(span: SpanRecord): void {
    this.#options.exporter.export(span)
  }

  #isFull(): boolean {
    const nowMs = this.#options.clock.nowMs()
    if (nowMs - this.#windowStartMs >= 1_000) {
      this.#windowStartMs = nowMs
      this.#startedInWindow = 0
    }
    return ++this.#startedInWindow > OWN_TRACES_PER_SECOND_MAX
  }

  #context(traceId: string): TraceContext {
    return { traceId, spanId: this.#word() + this.#word() }
  }

  /** Returns eight hex digits. Never returns zero, because an all-zero id is invalid. */
  #word(): string {
    return (this.#options.random.below(0xffffffff) + 1).toString(16).padStart(8, '0')
  }
}
