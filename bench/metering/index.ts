/** `bench metering`: ingest of events with daily totals, beside PostgreSQL. */

export { addMetering } from './metering-command.ts'
