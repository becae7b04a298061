/**
 * The database-specific encoding of HTTP requests and responses. All other client code is shared, so that comparisons
 * measure only the servers.
 */
import type { Entry, LaneObserver } from '../load/index.ts'
import type { RequestBuffer } from './request-buffer.ts'

export interface HttpDialect {
  readonly name: string
  /** `host` is the value of the Host header. */
  writePut(request: RequestBuffer, host: string, key: string, value: Buffer): void
  writeGet(request: RequestBuffer, host: string, key: string): void
  writeScan(request: RequestBuffer, host: string, start: string, end: string, limit: number): void
  /** Decodes the body of a successful scan. Throws if it is malformed. */
  readScan(body: Buffer): Entry[]
  /** Interprets the response to a put, with exactly one call to `observer`. */
  readPut(lane: number, status: number, body: Buffer, observer: LaneObserver): void
  readGet(lane: number, status: number, body: Buffer, observer: LaneObserver): void
}
