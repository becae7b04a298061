/**
 * The channels that share a broker connection; adapters open one wire per row. Liveness messages share the connection
 * of Raft and requests. Otherwise a store could keep its support, and its leaderships, while no write can reach it.
 */
import { BULK, CHANNELS, type Channel, CONTROL, RAFT, REQUEST } from './channels.ts'

export const CONNECTIONS: Readonly<Record<'store' | 'client', readonly (readonly Channel[])[]>> = {
  store: [[CONTROL, RAFT, REQUEST], [BULK]],
  client: [CHANNELS],
}
