/** A fuzz target: a decoder, its seed inputs and its permitted errors. */
export interface Decoder {
  /** The `path#export` names that it exercises, for the completeness check. */
  readonly covers: readonly string[]
  readonly name: string
  /** Decodes the bytes and uses the result like a real caller. Returns whether they were accepted. */
  readonly decode: (bytes: Uint8Array) => boolean
  /** Valid inputs, few and different. */
  readonly seeds: readonly Uint8Array[]
  /** Whether an error is one that this decoder documents. Nothing is allowed when absent. */
  readonly allows?: (error: unknown) => boolean
  /** Repairs the checksum of half of the inputs, to reach the code behind it. */
  readonly repair?: (bytes: Uint8Array) => void
  /** Bytes of memory that one byte of input may cost, over `FREE_BYTES`. */
  readonly bytesPerByteMax?: number
  /** Memory allocated regardless of the input. */
  readonly reservedBytes?: number
}

/** Texts as bytes, one unit per byte, as sockets hand them out. */
export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}

export function bytesOf(text: string): Uint8Array {
  return Buffer.from(text, 'latin1')
}
