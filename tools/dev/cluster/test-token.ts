/** The admin token for test stores that listen on a non-loopback address, which requires authentication. */
import { createHash } from 'node:crypto'

export const TOKEN = 'flotilla_of-these-tests-and-of-nobody-else'

/** `gateway.tokens` of such a store. */
export const TEST_TOKENS = [
  { name: 'tests', hash: `sha256:${createHash('sha256').update(TOKEN).digest('hex')}`, role: 'admin' },
] as const

/** The authorization header for this address, if needed. */
export function credentials(address: string): Readonly<Record<string, string>> {
  return address.startsWith('127.') ? {} : { Authorization: `Bearer ${TOKEN}` }
}
