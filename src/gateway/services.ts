/**
 * What every exchange of one gateway shares.
 */
import type { Clock, EventSink, Logger, PauseMeter, Random, Shares, Tracer } from '../base/index.ts'
import type { TokenPolicy } from '../protocol/index.ts'
import type { Router } from '../router/index.ts'
import type { ChangeEncoder } from './encoding/change-encoder.ts'
import type { SlowPort } from './http/slow-request.ts'
import type { WriteScheduler } from './http/write-scheduler.ts'
import type { AccessToken } from './middleware/access.ts'
import type { GatewayLimits, GatewayMetrics } from './options.ts'

export interface Services {
  readonly router: Router
  readonly storeId: string
  /** Empty for a standalone gateway. */
  readonly incarnation: string
  /** Empty while it is unknown. */
  readonly clusterIdentity: () => string
  readonly isOutnumbered: () => boolean
  readonly clock: Clock
  readonly pauses: PauseMeter
  readonly random: Random
  readonly logger: Logger
  readonly events: EventSink
  readonly tracer: Tracer
  readonly limits: GatewayLimits
  readonly metrics: GatewayMetrics | undefined
  readonly slow: SlowPort
  readonly nextRequestId: () => string
  /** Sixteen hex digits, not all zero. */
  readonly nextSpanId: () => string
  readonly configuredTokens: () => readonly AccessToken[]
  readonly tokenPolicy: () => TokenPolicy | undefined
  readonly isDraining: () => boolean
  /** Called when draining starts, to end open streams. */
  readonly drains: Set<() => void>
  /** The requests that wait for a lock or a job. Draining cancels them. */
  readonly waits: Set<{ cancel(): void }>
  readonly shares: Readonly<Record<'watches' | 'waits', Shares>>
  readonly watchWrites: WriteScheduler
  readonly changeEncoder: ChangeEncoder
}
