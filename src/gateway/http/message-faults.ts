/** HTTP requirements on the request head that Node's parser does not enforce. Checked before routing. */
import type { IncomingMessage } from 'node:http'
import type { Expectation } from './http-server.ts'

/** Returns an error message, or undefined if the head is valid. */
export function faultOf(incoming: IncomingMessage, expectation: Expectation): string | undefined {
  const { httpVersion, headers } = incoming
  // Node treats a missing version as HTTP/0.9.
  if (httpVersion !== '1.1' && httpVersion !== '1.0') return 'the bytes received are not an HTTP/1 request'
  const hosts = hostsIn(incoming.rawHeaders)
  if (hosts > 1) return 'there is more than one Host header'
  if (hosts === 0 && httpVersion === '1.1') return 'the Host header is missing'
  if (expectation === 'unknown') return 'the Expect header must be 100-continue'
  const coding = headers['transfer-encoding']
  // Node only decodes `chunked`. Any other coding would end up in the stored value.
  if (coding !== undefined && coding.toLowerCase() !== 'chunked') return 'Transfer-Encoding must be chunked'
  return undefined
}

/** Node keeps the first one and drops the others (RFC 9112 section 3.2 wants them refused). */
function hostsIn(rawHeaders: readonly string[]): number {
  let count = 0
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i]
    if (name?.length === 4 && name.toLowerCase() === 'host') count++
  }
  return count
}
