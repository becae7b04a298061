/** Runs the clients' admin API over the CLI's HTTP client, so that failures keep their exit codes. */
import { AdminApi } from '../../src/client/admin/index.ts'
import { FlotillaError } from '../../src/protocol/error-api/index.ts'
import { UsageError } from './cli-error.ts'
import type { HttpClient } from './http-client.ts'
import { parseResponse } from './session.ts'

/** Returns the result of `call`, and the response bodies for `--output raw`. */
export async function callAdmin<Document>(
  client: HttpClient,
  call: (admin: AdminApi) => Promise<Document>,
): Promise<{ readonly document: Document; readonly text: string }> {
  const bodies: string[] = []
  const admin = new AdminApi(async ({ method, path, body }) => {
    const json = body && { headers: { 'Content-Type': 'application/json' }, body: Buffer.from(JSON.stringify(body)) }
    const text = (await client.send({ method, path, ...json })).body.toString('utf8')
    bodies.push(text)
    return parseResponse(text)
  })
  const document = await call(admin).catch((error: unknown) => {
    // Requests fail with `CliError`, so this one comes from the validation of an argument.
    throw error instanceof FlotillaError ? new UsageError(error.message) : error
  })
  return { document, text: bodies.join('\n') }
}
