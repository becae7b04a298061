/** Shared components: cards, notices, badges, timestamps and links. */
import type { Failure } from '../api/client.ts'
import type { Responder } from '../api/cluster.ts'
import type { Staleness } from '../api/reads.ts'
import type { MissingStore, Operator, Store } from '../api/shapes.ts'
import type { Loaded } from '../app/loaded.ts'
import { link } from '../app/route.ts'
import { type Child, h, type Properties, type VirtualNode } from '../dom/node.ts'
import { ago, clockTime, span } from './format.ts'
import { keyText, utf8Bytes, visible } from './kv/keys.ts'

export function heading(title: Child, ...controls: readonly Child[]): VirtualNode {
  return h('header.head', h('h1', title), h('div.beside', controls))
}

export function card(title: Child, ...content: readonly Child[]): VirtualNode {
  return h('section.card', title !== undefined && h('h2', title), content)
}

/** Renders a query's value, loading state or error. A stale value stays visible below the error, in grey. */
export function shown<Value>(loaded: Loaded<Value>, render: (value: Value) => Child): Child {
  const { value, failure, ageSeconds } = loaded
  const age = ageSeconds === undefined ? undefined : span(ageSeconds)
  return [
    failure !== undefined && failureNotice(failure, age),
    failure === undefined && age !== undefined && h('p.age', `Showing data from ${age} ago while refreshing.`),
    value === undefined ? failure === undefined && waiting(loaded.waitedSeconds) : greyedIfStale(loaded, render(value)),
  ]
}

/** Adds a class instead of a wrapper, so that the elements keep their layout and focus. */
export function greyedIfStale(loaded: Pick<Loaded<unknown>, 'ageSeconds'>, content: Child): Child {
  if (loaded.ageSeconds === undefined) return content
  return h('div', [content]).children.map((node) =>
    typeof node === 'string'
      ? node
      : { ...node, properties: { ...node.properties, class: `${node.properties.class ?? ''} outdated` } },
  )
}

function waiting(seconds: number | undefined): VirtualNode {
  if (seconds === undefined) return h('p.loading', { role: 'status' }, 'Loading …')
  return h(
    'p.loading',
    { role: 'status' },
    'Still loading. Unreachable stores can delay the response by a few seconds …',
  )
}

/** Lists the stores missing from a cluster-wide result. */
export function missingNotice(missing: readonly MissingStore[] = []): Child {
  if (missing.length === 0) return null
  return h(
    'div.notice.warn',
    { role: 'status' },
    missing.map(({ store, reason }) =>
      h('p', { key: store }, h('b', `No data from ${visible(store)}: `), visible(reason)),
    ),
  )
}

/** Renders text between backticks as code. */
export function withCommands(text: string): Child {
  return text.split('`').map((part, index) => (index % 2 === 0 ? visible(part) : h('code', visible(part))))
}

/** These replace the gateway's hints, which name commands of the CLI. */
const REMEDIES: ReadonlyMap<string, readonly [view: string, page: string, rest: string]> = new Map([
  ['OPERATOR_CONFLICT', ['operators', 'Operators', ' shows what is running, and can cancel it.']],
  ['SHARD_NOT_FOUND', ['shards', 'Shard map', ' lists the shards.']],
  ['STORE_NOT_FOUND', ['stores', 'Stores', ' lists the stores.']],
])

function remedyOf({ code, hint }: Failure): Child {
  const [view, page, rest] = REMEDIES.get(code) ?? []
  if (view !== undefined) return h('p', 'The page ', h('a', { href: link(view) }, page), rest)
  // The message of an invalid input names what to correct, and the manual of the API would not help.
  return hint !== undefined && !hint.includes('/openapi.json') && h('p', withCommands(hint))
}

/** `age` is the age of the stale data shown below the notice. */
export function failureNotice(failure: Failure, age?: string): VirtualNode {
  const ids = (failure.problem as { readonly details?: { readonly ids?: readonly string[] } }).details?.ids ?? []
  return h(
    'div.notice.bad',
    { role: 'alert' },
    h('p', h('b', visible(failure.message)), failure.status > 0 && h('span.code', ` ${failure.code}`)),
    remedyOf(failure),
    ids.length > 0 &&
      h(
        'p',
        ids.length === 1 ? 'Record:' : 'Records:',
        ids.map((id) => [' ', keyNode(String(id))]),
      ),
    age !== undefined && h('p', `Showing data from ${age} ago.`),
    failure.requestId !== undefined && h('p.muted', `request ${failure.requestId}`),
  )
}

/** Marks data that came from a stale read. */
export function staleNotice({ failure, seconds }: Staleness): VirtualNode {
  const age =
    seconds === undefined ? 'The age of this data is unknown' : `This data may be ${span(Math.ceil(seconds))} old`
  return h(
    'div.notice.warn',
    { role: 'status' },
    h('p', h('b', `${age}: it was read from a replica.`)),
    h('p', visible(failure.message), '.'),
  )
}

/** True if the link names nothing that exists, in which case the page shows neither details nor actions. */
export function isUnknown({ failure }: Loaded<unknown>): boolean {
  return failure?.status === 404 || failure?.status === 400
}

/** The page of an item that does not exist. `view` lists the others. */
export function unknownItem(title: string, explanation: Child, view: string): Child {
  return [heading(title), explanation, h('p', h('a', { href: link(view) }, `All ${view}`))]
}

/** Names the process that serves the console, which a proxy may choose. */
export function responderName(responder: Responder | undefined): Child {
  if (responder === undefined) return 'this store'
  return responder.store === null ? `gateway ${visible(responder.gateway)}` : ['store ', storeLink(responder.store)]
}

const STORE_TONES: Readonly<Record<Store['state'], string>> = {
  up: 'good',
  suspect: 'warn',
  down: 'bad',
  draining: 'busy',
  decommissioning: 'busy',
  gone: 'idle',
  registered: 'idle',
}

export function storeState(state: Store['state']): VirtualNode {
  return badge(state, STORE_TONES[state])
}

const OPERATOR_TONES: Readonly<Record<Operator['state'], string>> = {
  running: 'busy',
  finished: 'good',
  failed: 'bad',
  cancelled: 'idle',
}

/** An operator that was cancelled or has failed keeps running until its rollback ends. */
export function operatorState({ state, endsAs }: Operator): VirtualNode {
  if (endsAs !== undefined) return badge(endsAs === 'cancelled' ? 'cancelling' : 'rolling back', OPERATOR_TONES[endsAs])
  return badge(state, OPERATOR_TONES[state])
}

/** A key, or a name that is part of one. */
export function keyNode(key: Uint8Array | string): VirtualNode {
  return h('code', keyText(typeof key === 'string' ? utf8Bytes(key) : key))
}

export function badge(label: string, tone: string): VirtualNode {
  return h('span.badge', { class: tone }, label)
}

export function shardLink(id: number): VirtualNode {
  return h('a', { href: link('shards', String(id)) }, `shard ${id}`)
}

export function storeLink(id: string | null | undefined): Child {
  return id === null || id === undefined ? h('span.muted', 'none') : h('a', { href: link('stores', id) }, visible(id))
}

export function timestampNode(timestamp: string, nowMs: number): VirtualNode {
  return h('time', { datetime: timestamp, title: timestamp }, ago(timestamp, nowMs))
}

export function timeOfDay(timestamp: string, nowMs: number): VirtualNode {
  return h('time.mono', { datetime: timestamp, title: timestamp }, clockTime(timestamp, nowMs))
}

export function facts(...rows: readonly (readonly [string, Child])[]): VirtualNode {
  return h(
    'dl.facts',
    rows.map(([name, value]) => h('div', h('dt', name), h('dd', value))),
  )
}

export function button(label: Child, onclick: (event: Event) => void, properties: Properties = {}): VirtualNode {
  return h('button', { type: 'button', onclick, ...properties }, label)
}

export interface Choice<Value extends string> {
  readonly value: Value
  readonly label: string
}

/** A segmented control. */
export function choices<Value extends string>(
  name: string,
  all: readonly Choice<Value>[],
  chosen: Value,
  choose: (value: Value) => void,
): VirtualNode {
  return h(
    'div.choices',
    { role: 'group', 'aria-label': name },
    all.map(({ value, label }) =>
      h('button', { type: 'button', 'aria-pressed': String(value === chosen), onclick: () => choose(value) }, label),
    ),
  )
}

export function textOf(event: Event): string {
  return (event.target as HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement).value
}

export function labelList(labels: Store['labels']): Child {
  const entries = Object.entries(labels)
  if (entries.length === 0) return h('span.muted', 'none')
  return h(
    'span.labels',
    entries.map(([name, value]) => h('code', { key: name }, visible(`${name}=${value}`))),
  )
}
