/**
 * Runs views without a browser, on virtual time and against scripted responses. The tests of this folder have their own
 * `tsconfig.json`, because views need the types of the DOM.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Client } from '../../../src/console/api/client.ts'
import type { Access, Status } from '../../../src/console/api/shapes.ts'
import { Dialogs } from '../../../src/console/app/dialogs.ts'
import { Loaded } from '../../../src/console/app/loaded.ts'
import type { Context } from '../../../src/console/app/page.ts'
import { Readings } from '../../../src/console/app/readings.ts'
import { ResponseCache } from '../../../src/console/app/response-cache.ts'
import { type Child, h, type VirtualNode } from '../../../src/console/dom/node.ts'

export interface Sent {
  readonly method: string
  /** Percent-decoded. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

export interface FakeConsole {
  readonly context: Context
  readonly sent: Sent[]
  /** Advances time, and lets the requests that it starts finish. */
  pass(ms: number): Promise<void>
  /** Confirms the open dialog. */
  confirm(): Promise<void>
}

/** A response of `answer` that is not a Response is sent as JSON. */
export function fakeConsole(
  t: TestContext,
  answer: (request: Sent) => unknown,
  rights: Partial<Access> = {},
): FakeConsole {
  const ignore = (): void => {}
  const listeners = { addEventListener: ignore, removeEventListener: ignore }
  Object.assign(globalThis, listeners, { location: { hash: '' }, document: { ...listeners, hidden: false } })
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] })
  const sent: Sent[] = []
  t.mock.method(globalThis, 'fetch', async (path: string, { method = 'GET', headers, body }: RequestInit) => {
    const text = Buffer.from((body ?? '') as string).toString()
    const request = { method, path: decodeURIComponent(path), headers: headers as Sent['headers'], body: text }
    sent.push(request)
    const result = await answer(request)
    const response = result instanceof Response ? result : Response.json(result)
    response.headers.set('Request-Id', '1')
    return response
  })
  const memory = { getItem: () => null, setItem: ignore, removeItem: ignore }
  const after = (delayMs: number, run: () => void) => {
    const timer = setTimeout(run, delayMs)
    return () => clearTimeout(timer)
  }
  const world = { nowMs: () => Date.now(), after, beforePaint: ignore, session: memory, memory }
  const base = { world, responses: new ResponseCache(), redraw: ignore }
  const context: Context = {
    ...base,
    client: new Client({ token: undefined, refused: ignore }),
    dialogs: new Dialogs(ignore),
    readings: new Readings(),
    access: { name: null, role: 'write', prefixes: [], expiresAt: null, ...rights },
    status: new Loaded(base, 'status', () => context.client.json<Status>('admin/status')),
    endpoint: 'http://127.0.0.1:8080',
    refreshSoon: ignore,
    refreshNow: ignore,
    navigate: ignore,
    advance: ignore,
    rename: ignore,
    showToast: ignore,
  }
  const pass = async (ms: number): Promise<void> => {
    await setImmediate()
    for (let leftMs = ms; leftMs > 0; leftMs -= 50) {
      t.mock.timers.tick(Math.min(50, leftMs))
      await setImmediate()
    }
  }
  const confirm = async (): Promise<void> => {
    await pass(0)
    fire(context.dialogs.render(), ({ tag }) => tag === 'form', 'submit')
    await pass(0)
  }
  return { context, sent, pass, confirm }
}

export function problem(status: number, code: string): Response {
  return Response.json({ code, detail: code.toLowerCase() }, { status })
}

export function textIn(content: Child): string {
  return h('div', [content])
    .children.map((node) => (typeof node === 'string' ? node : textIn(node.children)))
    .join('')
}

export function nodesIn(content: Child): VirtualNode[] {
  return h('div', [content]).children.flatMap((node) =>
    typeof node === 'string' ? [] : [node, ...nodesIn(node.children)],
  )
}

/** The labels of the enabled buttons. */
export function buttonsIn(content: Child): string[] {
  return nodesIn(content)
    .filter(({ tag, properties }) => tag === 'button' && !properties.disabled)
    .map(textIn)
}

export function fire(content: Child, matches: (node: VirtualNode) => boolean, type: string, fields: object = {}): void {
  const node = nodesIn(content).find((each) => matches(each) && !each.properties.disabled)
  assert.ok(node, `nothing to ${type} in: ${textIn(content)}`)
  const listener = node.properties[`on${type}`] as (event: object) => void
  listener({ preventDefault: () => {}, ...fields })
}

export function click(content: Child, label: string): void {
  fire(content, (node) => node.tag === 'button' && textIn(node) === label, 'click')
}

export function type(content: Child, label: string, value: string): void {
  const target = { value, selectionEnd: value.length }
  fire(content, ({ properties }) => properties['aria-label'] === label, 'input', { target })
}
