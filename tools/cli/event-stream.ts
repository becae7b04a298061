/** Server-sent events as a gateway writes them: one connection's worth, for callers that ask again behind the last one. */
import { errorOfProblem, type Problem } from './cli-error.ts'
import type { HttpClient } from './http-client.ts'

export interface StreamedEvent {
  /** Undefined for what nobody can go on from. */
  readonly id: string | undefined
  readonly type: string
  /** JSON. */
  readonly data: string
}

/** Until the stream ends or breaks off. Rejects with CliError when nobody answers, and when the gateway says why it had to end. `after`: the id of the last event that came. */
export async function* streamEvents(
  client: HttpClient,
  path: string,
  after: string | undefined,
  signal?: AbortSignal,
): AsyncGenerator<StreamedEvent> {
  for await (const event of client.events(path, after, signal)) {
    if (event.type === 'failed') throw errorOfProblem(JSON.parse(event.data) as Problem, 503, path)
    yield event
  }
}
