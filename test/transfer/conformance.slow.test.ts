/** The safety part of the transfer conformance suite with JetStream KV, which needs no server but the broker. */
import { describeSafety } from './conformance.ts'
import { SKIP, startJetStream } from './databases.ts'

describeSafety('JetStream KV', startJetStream, SKIP.nats)
