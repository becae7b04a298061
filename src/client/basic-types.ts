/** The types that every part of the client API uses. */
export type Bytes = string | Uint8Array

/**
 * Bytes that the caller owns. This is `Uint8Array<ArrayBuffer>`, which web APIs such as `Response` require, written so
 * that it also compiles before TypeScript 5.7.
 */
export type OwnedBytes = ReturnType<Uint8Array['slice']>

/** The global `AbortSignal`, declared so that it compiles without Node or DOM types. */
export type Signal = typeof globalThis extends { AbortSignal: { prototype: infer Known } } ? Known : never

export interface RequestOptions {
  readonly signal?: Signal
  /** Milliseconds, from 1 to 60,000. Defaults to 10,000. */
  readonly timeout?: number
  /** A W3C Trace Context header. The cluster's spans for this request join that trace. Ignored if malformed. */
  readonly traceparent?: string
}
