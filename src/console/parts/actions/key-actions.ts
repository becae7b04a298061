/** Actions on keys. Each is conditional, so that it cannot overwrite a concurrent write. */
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { bytes as size } from '../format.ts'
import type { ChosenFile } from '../kv/files.ts'
import { keyPath, keyText, utf8Bytes, utf8Text, visible } from '../kv/keys.ts'
import type { Action, Plan } from './action.ts'
import { keyArgument, separated } from './command.ts'

/** Longer values are passed on standard input in the displayed command. */
const ARGUMENT_CHARS_MAX = 200

export interface Before {
  readonly bytes: number
  readonly revision: number
  /** The remaining TTL in seconds, which saving preserves. Undefined if the key has none. */
  readonly expiresIn: number | undefined
}

/** Replaces the displayed revision of a value. `file` names an uploaded file. */
export function saveAction(
  key: Uint8Array,
  value: Uint8Array<ArrayBuffer>,
  before: Before,
  done: () => void,
  file?: string,
): Action {
  const ttl = before.expiresIn === undefined ? undefined : Math.max(1, before.expiresIn)
  const flags = ['--if-revision', String(before.revision), ...(ttl === undefined ? [] : ['--ttl', String(ttl)])]
  return {
    title: 'Save the value',
    about: ['Stores ', file === undefined ? 'the new value' : h('b', visible(file)), ' under ', keyNode(key), '.'],
    verb: 'Save',
    plan: () => ({
      method: 'PUT',
      path: ttl === undefined ? keyPath(key) : `${keyPath(key)}?ttl=${ttl}`,
      bytes: value,
      headers: { 'If-Match': `"${before.revision}"` },
      ...putCommand(key, value, flags, file),
    }),
    dryRun: () =>
      condition(
        `The value (${size(before.bytes)}) will be replaced with ${size(value.length)}`,
        `it still has revision ${before.revision}`,
      ),
    done,
  }
}

/** Stores a file under a key that must not exist. */
export function uploadAction(key: Uint8Array, { name, bytes }: ChosenFile, done: () => void): Action {
  return {
    title: 'Store the file',
    about: ['Stores ', h('b', visible(name)), ' under ', keyNode(key), '.'],
    verb: 'Save',
    plan: () => ({
      method: 'PUT',
      path: keyPath(key),
      bytes,
      headers: { 'If-None-Match': '*' },
      ...putCommand(key, bytes, ['--if-absent'], name),
    }),
    dryRun: () => condition(`${size(bytes.length)} will be stored`, 'the key still does not exist'),
    done,
  }
}

export function deleteAction(key: Uint8Array, revision: number, done: () => void): Action {
  const { word, flags } = keyArgument(key)
  return {
    title: 'Delete the key',
    about: ['Deletes ', keyNode(key), ' and its value.'],
    verb: 'Delete',
    isDangerous: true,
    plan: () => ({
      method: 'DELETE',
      path: keyPath(key),
      headers: { 'If-Match': `"${revision}"` },
      command: ['del', '--if-revision', String(revision), ...flags, ...separated([word])],
    }),
    dryRun: () => condition('The key will be deleted', `it still has revision ${revision}`),
    done,
  }
}

export function createAction(prefix: string, done: () => void): Action {
  return {
    title: 'New key',
    about: 'Creates a key with a text value.',
    verb: 'Create',
    fields: [
      { kind: 'text', name: 'key', label: 'Key', initial: prefix },
      { kind: 'text', name: 'value', label: 'Value', initial: '' },
    ],
    plan: ({ key = '', value = '' }) => {
      if (key === '') return 'The key must not be empty.'
      const keyBytes = utf8Bytes(key)
      const valueBytes = utf8Bytes(value)
      return {
        method: 'PUT',
        path: keyPath(keyBytes),
        bytes: valueBytes,
        headers: { 'If-None-Match': '*' },
        ...putCommand(keyBytes, valueBytes, ['--if-absent']),
      }
    },
    dryRun: ({ value = '' }) => condition(`${size(utf8Bytes(value).length)} will be stored`, 'the key does not exist'),
    done,
  }
}

function condition(description: string, when: string): Child {
  return h('p', description, ', if ', when, '. Otherwise nothing happens.')
}

function keyNode(key: Uint8Array): VirtualNode {
  return h('code', keyText(key))
}

function putCommand(
  key: Uint8Array,
  value: Uint8Array,
  conditions: readonly string[],
  file?: string,
): Pick<Plan, 'command' | 'input'> {
  const { word, flags } = keyArgument(key)
  const text = file === undefined ? utf8Text(value) : undefined
  const isArgument = text !== undefined && text.length <= ARGUMENT_CHARS_MAX && !/\p{Cc}/u.test(text)
  const command = ['put', ...conditions, ...flags, ...separated([word, isArgument ? text : '-'])]
  return file === undefined ? { command } : { command, input: visible(file) }
}
