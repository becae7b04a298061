/** The value stored under a lock's key. It is JSON, so that operators can read it. */
import { utf8Decode } from '../base/index.ts'

export interface LockValue {
  /** The holder's self-chosen name. */
  readonly holder: string | undefined
  /** Unique to one call of `lock`. */
  readonly id: string
}

export function encodeLock({ holder, id }: LockValue): string {
  return JSON.stringify({ holder, id })
}

/** Returns undefined if the value was not written by a lock. */
export function decodeLock(value: Uint8Array): LockValue | undefined {
  const text = utf8Decode(value)
  if (text === undefined) return undefined
  try {
    const { holder, id } = Object(JSON.parse(text)) as { readonly holder?: unknown; readonly id?: unknown }
    return typeof id === 'string' ? { holder: typeof holder === 'string' ? holder : undefined, id } : undefined
  } catch {
    // `JSON.parse` throws only for invalid syntax.
    return undefined
  }
}
