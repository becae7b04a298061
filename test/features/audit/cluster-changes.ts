/** Makes cluster changes on real processes, and reads them back from the events and the metric history. */
import assert from 'node:assert/strict'
import type { EventsDocument, HistoryDocument } from '../../../src/gateway/documents/index.ts'
import { http, json } from '../../../tools/dev/cluster/http.ts'
import { TOKEN } from '../../../tools/dev/cluster/test-token.ts'

export const WAIT_MS = 90_000

export function send(address: string, method: string, path: string, body?: object, token = TOKEN) {
  const headers = { authorization: `Bearer ${token}` }
  return http(address, { method, path, headers, hangMs: WAIT_MS, ...(body && { body: JSON.stringify(body) }) })
}

export async function succeed<Document>(...request: Parameters<typeof send>): Promise<Document> {
  const response = await send(...request)
  assert(response.status < 300, String(response.body))
  return json(response) as Document
}

/** Changes a setting, and creates and revokes a token, whose secret it returns. */
export async function makeChanges(address: string, name: string, inflight: number): Promise<string> {
  await succeed(address, 'PATCH', '/admin/config', { gateway: { limits: { inflight } } })
  const { token } = await succeed<{ token: string }>(address, 'POST', '/admin/tokens', { name, role: 'read' })
  await succeed(address, 'DELETE', `/admin/tokens/${name}`)
  return token
}

/** What `listedChanges` returns after `makeChanges` for each name. */
export function expectedChanges(...names: string[]) {
  const events = ['config_changed', 'patchConfig', 'token_created', 'createToken', 'token_revoked', 'revokeToken']
  return {
    events: names.flatMap(() => events),
    marks: names.flatMap((name) => ['settings changed', `token ${name} created`, `token ${name} revoked`]),
  }
}

/** Oldest first. Reads the events in small pages. */
export async function listedChanges(address: string, filter = '') {
  const query = `/events?type=config_changed,token_created,token_revoked,admin_action&level=info&limit=4${filter}`
  const events: string[] = []
  for (let cursor: string | undefined = ''; cursor !== undefined;) {
    const page: EventsDocument = await succeed(address, 'GET', query + cursor)
    events.unshift(...page.events.map(({ type, data }) => String(data.action ?? type)).reverse())
    cursor = page.next && `&cursor=${page.next}`
  }
  const { marks } = await succeed<HistoryDocument>(address, 'GET', `/admin/history?figures=cpu${filter}`)
  return {
    events: events.filter((name) => /config|token/i.test(name)),
    marks: marks
      .filter(({ type }) => /config|token/.test(type))
      .map(({ text, count }) => text.replace(/:.*/, '').repeat(count)),
  }
}
