/**
 * Thrown when the log lacks entries that this replica has acknowledged, which means that its storage was rolled back.
 * Detection is limited to the current term, because a new leader has no record of earlier acknowledgements. The replica
 * may also have lost votes and must stop. The host decides which other replicas are affected.
 */
export class LogRollbackError extends Error {
  override readonly name = 'LogRollbackError'

  constructor(acknowledged: number, last: number) {
    super(`the log lost entries: its last index is ${last}, but index ${acknowledged} was acknowledged`)
  }
}
