/**
 * Actions on keys. Each is conditional, so that it cannot overwrite a concurrent write. A record is written through its
 * collection, which maintains the indexes. A raw write that could damage a collection or a queue must be chosen explicitly.
 */
import type { Client, Failure } from '../../api/client.ts'
import { fetchEntry } from '../../api/reads.ts'
import { link } from '../../app/route.ts'
import { type Child, h } from '../../dom/node.ts'
import { collectionNode } from '../collection/descriptions.ts'
import { pathOf, prefixOf } from '../collection/names.ts'
import { recordBody } from '../collection/requests.ts'
import { keyNode } from '../components.ts'
import { bytes as size, span } from '../format.ts'
import { compareKeys, documentBytes, keyPath, keyText, percentText, utf8Bytes, utf8Text, visible } from '../kv/keys.ts'
import type { Owner, RecordName } from '../kv/owner.ts'
import type { Action, Plan } from './action.ts'
import { argumentOf, keyArgument, separated } from './command.ts'
import type { Field, Values } from './fields.ts'

const RAW_WRITES = {
  index: {
    risk: (name: string) => `The collection ${name} maintains this key. Changing it can break its indexes.`,
    consent: 'Yes, I will repair the indexes',
  },
  queue: {
    risk: (name: string) => `The queue ${name} maintains this key. Changing it can lose or repeat jobs.`,
    consent: 'Yes, bypass the queue',
  },
  unknown: {
    risk: (name: string) =>
      `This token cannot tell whether ${name} is a collection. If it is, a change here bypasses its indexes.`,
    consent: 'Yes, this is not a record',
  },
} as const

export interface Target {
  readonly key: Uint8Array
  readonly owner: Owner | undefined
}

export interface Content {
  readonly bytes: Uint8Array<ArrayBuffer>
  /** The name of an uploaded file. */
  readonly name?: string
}

/** Replaces a revision of a value, and keeps whichever TTL the key has by then. */
export function saveAction(
  target: Target,
  content: Content,
  { bytes, revision }: { readonly bytes: Uint8Array; readonly revision: number },
): Action {
  const { key, owner } = target
  const plan: Plan | string =
    owner?.kind === 'record'
      ? recordPlan('put', owner, { ifRevision: revision, keepTtl: true }, content.bytes)
      : {
          method: 'PUT',
          path: `${keyPath(key)}?keep_ttl=true`,
          bytes: content.bytes,
          headers: { 'If-Match': `"${revision}"` },
          ...putCommand(key, content, ['--if-revision', String(revision), '--keep-ttl']),
        }
  return {
    title: `Save the ${owner?.kind === 'record' ? 'record' : 'value'}`,
    about: ['Stores ', sourceNode(content), ' as ', targetNode(target), ', and keeps any TTL.'],
    verb: 'Save',
    explain: (failure) => explanation(target, failure, changedNotice(target)),
    isApplied: (client) => holds(client, target, content, revision),
    ...guarded(owner, plan),
    dryRun: () =>
      preview(
        target,
        `The value (${size(bytes.length)}) will be replaced with ${size(content.bytes.length)}`,
        `it still has revision ${revision}`,
        content,
      ),
  }
}

/** Stores a value under a key that must not exist. `ttl` is in seconds. */
export function createAction(target: Target, content: Content, ttl?: number): Action {
  const { key, owner } = target
  const plan: Plan | string =
    owner?.kind === 'record'
      ? recordPlan('create', owner, { ttl }, content.bytes)
      : {
          method: 'PUT',
          path: ttl === undefined ? keyPath(key) : `${keyPath(key)}?ttl=${ttl}`,
          bytes: content.bytes,
          headers: { 'If-None-Match': '*' },
          ...putCommand(key, content, ['--if-absent', ...(ttl === undefined ? [] : ['--ttl', String(ttl)])]),
        }
  return {
    title: `Create the ${nounOf(target)}`,
    about: ['Stores ', sourceNode(content), ' as ', targetNode(target), '.'],
    verb: 'Create',
    explain: (failure) => explanation(target, failure, existsNotice(target)),
    isApplied: async (client, isUncertain) => isUncertain && (await holds(client, target, content)),
    ...guarded(owner, plan),
    dryRun: () =>
      preview(
        target,
        `${size(content.bytes.length)} will be stored${ttl === undefined ? '' : ` for ${span(ttl)}`}`,
        `the ${nounOf(target)} does not exist`,
        content,
      ),
  }
}

export function deleteAction(target: Target, revision: number): Action {
  const { key, owner } = target
  const { word, flags } = keyArgument(key)
  return {
    title: `Delete the ${nounOf(target)}`,
    about: ['Deletes ', targetNode(target), '.'],
    verb: 'Delete',
    isDangerous: true,
    explain: (failure) => explanation(target, failure, changedNotice(target)),
    isApplied: async (client, isUncertain) => isUncertain && (await fetchEntry(client, percentText(key))) === undefined,
    ...guarded(
      owner,
      owner?.kind === 'record'
        ? recordPlan('del', owner, { ifRevision: revision })
        : {
            method: 'DELETE',
            path: keyPath(key),
            headers: { 'If-Match': `"${revision}"` },
            command: ['del', '--if-revision', String(revision), ...flags, ...separated([word])],
          },
    ),
    dryRun: () => preview(target, `The ${nounOf(target)} will be deleted`, `it still has revision ${revision}`),
  }
}

/** Whether writing `written` results in `stored`. A record loses the white space around it. */
export function isStoredAs(owner: Owner | undefined, written: Uint8Array, stored: Uint8Array): boolean {
  return compareKeys(owner?.kind === 'record' ? utf8Bytes(utf8Text(written)?.trim() ?? '') : written, stored) === 0
}

async function holds(client: Client, { key, owner }: Target, { bytes }: Content, replaced?: number): Promise<boolean> {
  const entry = await fetchEntry(client, percentText(key))
  if (entry === undefined || entry.revision === replaced) return false
  return isStoredAs(owner, bytes, documentBytes(entry.value ?? '', entry.encoding))
}

interface Problem {
  readonly reason?: string
  readonly details?: { readonly index?: string; readonly ids?: readonly string[] }
}

/** `unmet` is the notice for the failure of the write's own condition. */
function explanation({ owner }: Target, { code, problem }: Failure, unmet: Child): Child {
  if (code !== 'PRECONDITION_FAILED') return undefined
  if (owner?.kind !== 'record') return unmet
  const { reason, details: { index = '', ids: [holder] = [] } = {} } = problem as Problem
  if (reason === 'record-exists' || (reason === undefined && 'revision' in problem)) return unmet
  if (reason !== 'unique-violation' || holder === undefined) return undefined
  const key = Uint8Array.from([...pathOf(owner), ...utf8Bytes(`/id/${holder}`)])
  return refusalNotice(
    ['The record ', keyNode(holder), ' already has this value in the unique index ', keyNode(index), '.'],
    ['Cancel and enter another value, or ', openLink({ key, owner }, 'open that record'), ' and change it first.'],
  )
}

function existsNotice(target: Target): Child {
  const [noun, name] = target.owner?.kind === 'record' ? ['record', 'id'] : ['key', 'key']
  return refusalNotice(`This ${noun} already exists.`, [
    `Cancel and enter another ${name}, or `,
    openLink(target, `open the existing ${noun}`),
    ' and edit it.',
  ])
}

function changedNotice(target: Target): Child {
  return refusalNotice(
    `This ${nounOf(target)} was changed or deleted after you opened it.`,
    'Cancel to see its current value. Any draft of yours is kept, and you can then overwrite that value.',
  )
}

function refusalNotice(reason: Child, remedy: Child): Child {
  return h('div.notice.bad', { role: 'alert' }, h('p', h('b', reason), ' Nothing was written.'), h('p', remedy))
}

function openLink({ key, owner }: Target, text: string): Child {
  const prefix = owner?.kind === 'record' ? prefixOf(owner) : utf8Text(key.subarray(0, key.lastIndexOf(0x2f) + 1))
  return h('a', { href: link('data', '', { prefix, key: percentText(key) }) }, text)
}

function guarded(owner: Owner | undefined, plan: Plan | string): Pick<Action, 'fields' | 'plan'> {
  if (owner === undefined || owner.kind === 'record') return { plan: () => plan }
  const { risk, consent } = RAW_WRITES[owner.kind]
  const options = [
    ['', 'No'],
    ['yes', consent],
  ] as const
  const field: Field = { name: 'raw', label: 'Write the raw key', kind: 'choice', initial: '', options }
  return { fields: [field], plan: ({ raw }: Values) => (raw === 'yes' ? plan : risk(keyText(owner.name))) }
}

function recordPlan(route: string, record: RecordName, options: object, value?: Uint8Array): Plan | string {
  const body = recordBody(record, options, value)
  if (body === undefined) return 'A record of a collection must be valid JSON.'
  return { method: 'POST', path: `collections/${route}`, bytes: utf8Bytes(body) }
}

function preview({ owner }: Target, description: string, when: string, content?: Content): Child {
  const text = owner?.kind === 'record' && content !== undefined ? utf8Text(content.bytes) : undefined
  return [
    h('p', description, ', if ', when, '. Otherwise nothing happens.'),
    owner?.kind === 'record' && h('p', 'The indexes are updated in the same transaction.'),
    text !== text?.trim() && h('p', 'The white space before and after the record is not stored.'),
    ownerWarning(owner),
  ]
}

/** Explains what a raw write of the key could damage. */
export function ownerWarning(owner: Owner | undefined): Child {
  if (owner === undefined || owner.kind === 'record') return null
  return h('p.notice.warn', RAW_WRITES[owner.kind].risk(keyText(owner.name)))
}

function nounOf({ owner }: Target): string {
  return owner?.kind === 'record' ? 'record' : 'key'
}

function sourceNode({ name }: Content): Child {
  return name === undefined ? 'the new value' : h('b', visible(name))
}

function targetNode({ key, owner }: Target): Child {
  if (owner?.kind !== 'record') return ['the key ', keyNode(key)]
  return ['the record ', keyNode(owner.id), ' of ', collectionNode(owner)]
}

function putCommand(
  key: Uint8Array,
  { bytes, name }: Content,
  conditions: readonly string[],
): Pick<Plan, 'command' | 'input'> {
  const { word, flags } = keyArgument(key)
  const value = name === undefined ? argumentOf(bytes) : undefined
  const command = ['put', ...conditions, ...flags, ...separated([word, value ?? '-'])]
  return value === undefined ? { command, input: name === undefined ? bytes : visible(name) } : { command }
}
