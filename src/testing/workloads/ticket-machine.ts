/**
 * The application machine of the simulator. Each command takes the next ticket. It also stores a marker and a copy of the
 * counter, usually in other shards, from which later commands detect a repeated or partial commit.
 */
import type { Machine } from '../../client/index.ts'
import type { MachineTable } from '../../executor/index.ts'
import { reservedKey } from './reserved-keys.ts'

export const TICKETS = 'tickets'
export const INSTANCE = reservedKey(0, TICKETS)
const COPY = reservedKey(1, TICKETS)
const TALLY = reservedKey(2, TICKETS)

export interface TicketCommand {
  readonly id: string
  /** `fail` corrupts the state and then throws. */
  readonly kind: 'take' | 'peek' | 'fail'
}

/** The state of the instance, and the result of a command. */
export interface Ticket {
  readonly number: number
  readonly holder: string
  /** The holder of the preceding ticket. */
  readonly previous?: string
  /** Depends on the evaluating process, so a repeated evaluation gives another result. */
  readonly version?: number
  /** The first violation that a command has seen. */
  readonly violation?: string | undefined
}

/** Processes run different versions of the machine, and every fourth has none, as during a deployment. */
export function machinesOf(processNumber: number): MachineTable {
  return new Map(processNumber % 4 === 0 ? [] : [[TICKETS, ticketMachine(processNumber)]])
}

function ticketMachine(version: number): Machine<TicketCommand, Ticket> {
  return {
    name: TICKETS,
    async apply(tx, key, { id, kind }) {
      const view = tx.json<Ticket>()
      const last = (await view.get(key)) ?? { number: 0, holder: '' }
      if (kind === 'peek' && version % 2 === 0) return last
      const marker = `${key}/${id}`
      const [copy, earlier] = await view.getMany([COPY, marker])
      let { violation } = last
      if ((copy?.number ?? 0) !== last.number) violation ??= `the copy of ticket ${last.number} is ${copy?.number}`
      if (earlier !== undefined) violation ??= `${id} took effect twice`
      if (kind === 'fail') violation ??= `${id} was not rolled back`
      if (kind === 'peek') return { ...last, violation }
      const ticket = { number: last.number + 1, holder: id, previous: last.holder, version, violation }
      for (const target of [key, COPY, marker]) view.put(target, ticket)
      // Makes another shard the primary, so that attempts with staged and directly stored receipts meet.
      if (version % 2 === 1) tx.increment(TALLY)
      if (kind === 'fail') throw new Error('rejected as requested')
      return ticket
    },
  }
}
