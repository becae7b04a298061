/**
 * Thrown for saved machine state that is corrupt or comes from a newer release. A snapshot with such state is rejected.
 * If the state is a replica's own, the store does not start.
 */
export class UnreadableStateError extends Error {
  override readonly name = 'UnreadableStateError'
  readonly code = 'UNSUPPORTED_VERSION'

  /** `owner` names the shard, and `reason` names the format. */
  constructor(owner: string, reason: string) {
    super(
      `the saved state of ${owner} cannot be read: ${reason}; if a newer release has written it, upgrade this store`,
    )
  }
}
