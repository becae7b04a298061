/** Runs the clients' admin API over the CLI's HTTP client, so that failures keep their exit codes. */
import { AdminApi } from '../../src/client/admin/index.ts'
import type { HttpClient } from './http-client.ts'
import { parseAnswer } from './session.ts'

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
    return parseAnswer(text)
  })
  return { document: await call(admin), text: bodies.join('\n') }
}
