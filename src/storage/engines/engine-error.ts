/**
 * Converts engine and file system errors to `DataStoreError`. Engines lack some error codes, so messages are matched.
 */

import { errorMessage, isError } from '../../base/index.ts'
import { DataStoreError } from '../data-store.ts'

/** `action` completes the sentence "the data store could not ...". */
export function engineError(error: unknown, action: string): DataStoreError {
  if (error instanceof DataStoreError) return error
  const message = errorMessage(error)
  const code = isError(error) && 'code' in error ? error.code : undefined
  if (code === 'LEVEL_LOCKED' || /\block\b.*(held|unavailable)/i.test(message)) {
    const text = `the data directory is open in another process; stop that process first (${message})`
    return new DataStoreError('STORE_LOCKED', text, { cause: error })
  }
  if (code === 'ENOSPC' || code === 'EDQUOT' || /no space left|disk quota/i.test(message)) {
    const text = `the data store could not ${action}: the disk is full; free space, then start again (${message})`
    return new DataStoreError('DISK_FULL', text, { cause: error })
  }
  // An unreadable sector is treated as corruption.
  if (code === 'LEVEL_CORRUPTION' || /^Corruption|input\/output error/i.test(message)) {
    const text = `the data store could not ${action}: the engine's files are damaged (${message})`
    return new DataStoreError('DAMAGED', text, { cause: error })
  }
  return new DataStoreError('IO_ERROR', `the data store could not ${action}: ${message}`, { cause: error })
}
