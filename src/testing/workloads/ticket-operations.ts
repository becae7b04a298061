/** The machine workload. Clients share idempotency keys, so one command is often sent through several gateways. */
import { FlotillaError } from '../../protocol/index.ts'
import type { OperationEnd, OperationKind } from './planned-operation.ts'
import type { TicketCall } from './ticket-history.ts'
import { INSTANCE, TICKETS, type TicketCommand } from './ticket-machine.ts'

const SHARED_FOR_MS = 500

export const TICKET: OperationKind = {
  weight: 10,
  draw({ random, nowMs, newValue }) {
    const isShared = random.chance(500)
    const id = isShared ? `shared.${Math.floor(nowMs() / SHARED_FOR_MS) + random.below(3)}` : newValue()
    const kind = isShared ? 'take' : (random.pick<TicketCommand['kind']>(['take', 'take', 'peek', 'fail']) ?? 'take')
    const command = {
      machine: TICKETS,
      key: INSTANCE,
      command: JSON.stringify({ id, kind }),
      namespaceBytes: 0,
      prefixes: [],
    }
    return {
      kind: 'machine-transaction',
      text: `${kind} ticket ${id}`,
      keys: [INSTANCE],
      perform: (router, timeoutMs) =>
        router
          .execute(command, { timeoutMs, idempotencyKey: isShared ? id : undefined })
          .then(JSON.parse, (error: unknown) => {
            const code = error instanceof FlotillaError ? error.code : undefined
            // A rejection is conclusive for every call with the same idempotency key.
            if (code === 'COMMAND_REJECTED') return 'none'
            if (code === 'MACHINE_NOT_FOUND') return isShared ? 'unknown' : 'none'
            throw error
          }),
      recordOutcome(recorder, span, end) {
        recorder.tickets.push({ id, kind, ...span, outcome: outcomeOf(end, isShared) })
      },
    }
  },
}

function outcomeOf(end: OperationEnd, isShared: boolean): TicketCall['outcome'] {
  if (end.kind === 'response') return end.response as TicketCall['outcome']
  return end.kind === 'error' && end.error.outcome === 'none' && !isShared ? 'none' : 'unknown'
}
