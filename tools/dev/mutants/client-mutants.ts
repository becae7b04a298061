/** Mutants of the HTTP client's retry and outcome rules. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    id: 'resend a write after a proxy error',
    area: 'client',
    file: 'src/client/http/transport/messages.ts',
    before: "attempt.problem?.outcome === 'none'",
    after: "attempt.problem?.outcome !== 'unknown'",
    breaks: 'a write with an unknown outcome is not resent',
  },
  {
    id: 'resend a write after a broken connection',
    area: 'client',
    file: 'src/client/http/transport/messages.ts',
    before: "attempt.maybeSent ? 'failed' : 'rejected'",
    after: "'rejected'",
    breaks: 'a write with an unknown outcome is not resent',
  },
  {
    id: 'treat an unreachable host as a failure to connect',
    area: 'client',
    file: 'src/client/http/transport/fetch-wire.ts',
    before: " && syscall !== 'read'",
    after: '',
    breaks: 'a write with an unknown outcome is not resent',
  },
  {
    id: 'resend a partially applied batch',
    area: 'client',
    file: 'src/client/http/http-client.ts',
    before: 'results.every(({ error })',
    after: 'results.some(({ error })',
    breaks: 'a write is applied at most once',
  },
  {
    id: 'resend a call of unknown outcome',
    area: 'client',
    file: 'src/client/http/calls/batcher.ts',
    before: "verdict === 'failed' && !request.isWrite",
    after: "verdict === 'failed'",
    breaks: 'a write with an unknown outcome is not resent',
  },
  {
    id: 'send a cancelled operation',
    area: 'client',
    file: 'src/client/http/calls/lane.ts',
    before: 'call.isSettled || ',
    after: '',
    breaks: 'a write with outcome none is never applied',
  },
  {
    id: 'report outcome none for an aborted operation in a batch',
    area: 'client',
    file: 'src/client/http/calls/batcher.ts',
    before: "? 'none' : 'unknown'",
    after: "? 'none' : 'none'",
    breaks: 'a write with outcome none is never applied',
  },
  {
    id: 'trust the rejection of a repeated request',
    area: 'client',
    file: 'src/client/http/requests.ts',
    before: 'request.isWrite && transport.wire.repeatsRequests',
    after: 'false',
    breaks: 'a write with outcome none is never applied',
  },
]
