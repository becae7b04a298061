/**
 * Subjects have the form `flotilla.<clusterId>.<channel letter>.<address>`. The letter `w` is for broadcasts to an
 * address or a topic, and `n` for no-responders replies. Ids must be valid NATS subject tokens. Operators grant
 * permissions on `flotilla.<clusterId>.>`.
 */
import { type Channel, channelLetter } from './channels.ts'
import { TRANSPORT_LIMITS } from './limits.ts'
import { TransportError } from './transport-error.ts'

/** One token of a subject: printable ASCII without blanks, separators and wildcards. */
const TOKEN = /^[!-)+-\-/-=?-~]+$/

export function isAddress(text: string): boolean {
  return text.length <= TRANSPORT_LIMITS.addressCharsMax && TOKEN.test(text)
}

/** Throws TransportError `BAD_ID` when `text` cannot be part of a subject. */
export function checkId(description: string, text: string): void {
  if (isAddress(text)) return
  throw new TransportError(
    'BAD_ID',
    `${description} ${JSON.stringify(text)} cannot be used in NATS subjects: use 1 to ${TRANSPORT_LIMITS.addressCharsMax} printable ` +
      'ASCII characters other than blank, ".", "*" and ">"',
  )
}

export function subjectOf(clusterId: string, channel: Channel, address: string): string {
  return `flotilla.${clusterId}.${channelLetter(channel)}.${address}`
}

/** The subject on which `Transport.announce` reaches all instances with an address. */
export function announcementSubjectOf(clusterId: string, address: string): string {
  return `flotilla.${clusterId}.w.${address}`
}

/** The reply subject for a no-responders status. It is unique per query, because queries can overlap. */
export function statusSubjectOf(clusterId: string, address: string, queryId: number): string {
  return `flotilla.${clusterId}.n.${address}.${queryId}`
}
