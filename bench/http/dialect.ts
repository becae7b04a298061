/**
 * The database-specific encoding of HTTP requests and responses. All other client code is shared, so that comparisons
 * measure only the servers.
 */
import type { LaneObserver } from '../load/index.ts'
import type { RequestBuffer } from './request-buffer.ts'

export interface HttpDialect {
  readonly name: string
  /** `host` is the value of the Host header. */
  writePut(request: RequestBuffer, host: string, key: string, value: Buffer): void
  writeGet(request: RequestBuffer, host: string, key: string): void
  /** Interprets the response to a put, with exactly one call to `observer`. */
  readPut(lane: number, status: number, body: Buffer, observer: LaneObserver): void
  readGet(lane: number, status: number, body: Buffer, observer: LaneObserver): void
}
