/** Reads a gateway's server-sent events from one connection. Callers reconnect with the last event id. */
import { errorOfProblem, type Problem } from './cli-error.ts'
import type { HttpClient } from './http-client.ts'

export interface StreamedEvent {
  /** Undefined if the stream cannot be resumed from this event. */
  readonly id: string | undefined
  readonly type: string
  /** JSON. */
  readonly data: string
}

/**
 * Yields the events after id `after` until the connection ends. Rejects with `CliError` if it cannot be opened or the
 * gateway sends a `failed` event.
 */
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
