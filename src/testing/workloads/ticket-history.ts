/** Checks that the commands of the ticket machine took effect at most once, durably, and in real-time order. */
import type { Ticket, TicketCommand } from './ticket-machine.ts'

export interface TicketCall extends TicketCommand {
  readonly calledMs: number
  readonly returnedMs: number
  /** `none` is used only if no call with this id can have taken effect. */
  readonly outcome: Ticket | 'none' | 'unknown'
}

/** Returns the violations. */
export function checkTickets(calls: readonly TicketCall[]): string[] {
  const results = calls.flatMap((call) => (typeof call.outcome === 'string' ? [] : [{ ...call, ticket: call.outcome }]))
  const ineffective = new Set(calls.filter(({ outcome }) => outcome === 'none').map(({ id }) => id))
  const firstCalledMs = new Map<string, number>()
  for (const { id, calledMs } of calls) firstCalledMs.set(id, Math.min(calledMs, firstCalledMs.get(id) ?? calledMs))
  const violations: string[] = []
  const facts = new Map<string, unknown>()
  const expectSame = (description: string, value: unknown): void => {
    if (facts.has(description) && facts.get(description) !== value)
      violations.push(`${description} is both ${facts.get(description)} and ${value}`)
    facts.set(description, value)
  }
  const expectHolder = (number: number, holder: string): void => {
    expectSame(`the holder of ticket ${number}`, holder)
    expectSame(`the ticket of ${holder}`, number)
    if (ineffective.has(holder)) violations.push(`${holder} took effect, although it had the outcome none`)
  }
  for (const { id, kind, ticket } of results) {
    if (ticket.violation !== undefined) violations.push(ticket.violation)
    expectHolder(ticket.number, kind === 'peek' ? ticket.holder : id)
    if (ticket.previous !== undefined) expectHolder(ticket.number - 1, ticket.previous)
    expectSame(`the version of ticket ${ticket.number}`, ticket.version)
    const seen = kind === 'peek' ? ticket.number : ticket.number - 1
    const missed = results.find(
      (other) => other.returnedMs < (firstCalledMs.get(id) ?? 0) && other.ticket.number > seen,
    )
    if (missed !== undefined) violations.push(`${id} saw ticket ${seen} after ${missed.ticket.number} was acknowledged`)
  }
  return violations
}
