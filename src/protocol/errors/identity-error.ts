/** A fatal conflict over a store id or its data directory. */
export class IdentityError extends Error {
  override readonly name = 'IdentityError'
  /** STORE_LOCKED: another instance is running. STORE_MISMATCH: the directory is not the store's current data. */
  readonly code: 'STORE_LOCKED' | 'STORE_MISMATCH'

  constructor(code: 'STORE_LOCKED' | 'STORE_MISMATCH', message: string) {
    super(message)
    this.code = code
  }
}
