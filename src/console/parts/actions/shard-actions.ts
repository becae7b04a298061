/** Actions on shards, with their fields, requests and command lines. */
import type { Shard, Store } from '../../api/shapes.ts'
import { h } from '../../dom/node.ts'
import { keyFields, keyText, percentBytes, utf8Bytes, utf8Text } from '../kv/keys.ts'
import type { Action, Plan } from './action.ts'
import { keyArgument, separated } from './command.ts'

function request(shard: Shard, action: string, json: unknown, args: readonly string[]): Plan {
  const path = `admin/shards/${shard.id}/${action}`
  return { method: 'POST', path, json, command: ['shard', action, String(shard.id), ...args] }
}

type Options = readonly (readonly [string, string])[]

function storeOptions(stores: readonly string[]): Options {
  return stores.map((store) => [store, store])
}

function holders(shard: Shard): string[] {
  return shard.replicas.map(({ store }) => store)
}

/** Returns the stores that can receive a replica of the shard. */
function others(shard: Shard, stores: readonly Store[]): string[] {
  const has = new Set(holders(shard))
  return stores.filter(({ id, state }) => !has.has(id) && (state === 'up' || state === 'suspect')).map(({ id }) => id)
}

/** `at` is an optional percent-encoded split key. */
export function splitAction(shard: Shard, at?: string): Action {
  const proposed = at === undefined ? undefined : percentBytes(at)
  const proposedText = proposed === undefined ? undefined : utf8Text(proposed)
  // A text field would hide or drop the characters that are displayed as escapes.
  const isBinary = proposed !== undefined && proposedText !== keyText(proposed)
  return {
    title: `Split shard ${shard.id}`,
    about: 'Splits the shard in two. No data moves: both halves keep the same stores and leader.',
    verb: 'Split',
    fields: [
      {
        kind: 'choice',
        name: 'where',
        label: 'Where',
        initial: at === undefined ? 'size' : isBinary ? 'bytes' : 'key',
        options: [
          ['size', 'at the midpoint by size'],
          ['load', 'at the midpoint by load'],
          ['key', 'before a key'],
          ['bytes', 'before a binary key (percent-encoded)'],
        ],
      },
      {
        kind: 'text',
        name: 'key',
        label: 'First key of the right half',
        initial: (isBinary ? at : proposedText) ?? '',
        isVisible: (values) => values.where === 'key' || values.where === 'bytes',
      },
    ],
    plan: (values) => {
      if (values.where === 'size' || values.where === 'load') {
        return request(shard, 'split', { policy: values.where }, ['--policy', values.where])
      }
      if (values.key === undefined || values.key === '') return 'Enter a key.'
      const key = values.where === 'bytes' ? percentBytes(values.key) : utf8Bytes(values.key)
      if (key === undefined) return 'Each % must be followed by two hexadecimal digits.'
      const { word, flags } = keyArgument(key)
      return request(shard, 'split', keyFields(key), [...flags, ...separated([word])])
    },
  }
}

export function mergeAction(shard: Shard, neighbours: readonly Shard[]): Action {
  return {
    title: `Merge shard ${shard.id}`,
    about: 'Merges two adjacent shards into the left one.',
    verb: 'Merge',
    fields: [
      {
        kind: 'choice',
        name: 'with',
        label: 'With',
        initial: String(neighbours[0]?.id ?? ''),
        options: neighbours.map(({ id }) => [String(id), `shard ${id}`]),
      },
    ],
    plan: (values) =>
      values.with === '' || values.with === undefined
        ? 'The shard has no neighbour.'
        : request(shard, 'merge', { with: Number(values.with) }, [values.with]),
  }
}

export function transferAction(shard: Shard): Action {
  const targets = shard.replicas.filter(({ store, role }) => role === 'voter' && store !== shard.leader)
  return {
    title: `Transfer leadership of shard ${shard.id}`,
    about: ['Writes pause briefly during the transfer. Current leader: ', h('b', shard.leader ?? 'none'), '.'],
    verb: 'Transfer',
    fields: [
      {
        kind: 'choice',
        name: 'store',
        label: 'Next leader',
        initial: targets[0]?.store ?? '',
        options: storeOptions(targets.map(({ store }) => store)),
      },
    ],
    plan: ({ store = '' }) =>
      store === '' ? 'There is no other voter.' : request(shard, 'transfer-leader', { store }, [store]),
  }
}

export function moveAction(shard: Shard, stores: readonly Store[]): Action {
  const targets = others(shard, stores)
  return {
    title: `Move a replica of shard ${shard.id}`,
    about: 'Adds a replica, waits for it to catch up, and then removes the old one.',
    verb: 'Move',
    fields: [
      {
        kind: 'choice',
        name: 'from',
        label: 'From',
        initial: holders(shard)[0] ?? '',
        options: storeOptions(holders(shard)),
      },
      { kind: 'choice', name: 'to', label: 'To', initial: targets[0] ?? '', options: storeOptions(targets) },
    ],
    plan: ({ from = '', to = '' }) =>
      to === '' ? 'Every eligible store already has a replica.' : request(shard, 'move', { from, to }, [from, to]),
  }
}

export function addReplicaAction(shard: Shard, stores: readonly Store[]): Action {
  const targets = others(shard, stores)
  return {
    title: `Add a replica of shard ${shard.id}`,
    about: 'The replica starts as a learner. A voter is promoted once it has caught up.',
    verb: 'Add',
    fields: [
      { kind: 'choice', name: 'store', label: 'Store', initial: targets[0] ?? '', options: storeOptions(targets) },
      {
        kind: 'choice',
        name: 'role',
        label: 'Role',
        initial: 'voter',
        options: [
          ['voter', 'voter'],
          ['learner', 'learner'],
        ],
      },
    ],
    plan: ({ store = '', role = 'voter' }) =>
      store === ''
        ? 'Every eligible store already has a replica.'
        : request(shard, 'add-replica', { store, role }, role === 'voter' ? [store] : [store, '--learner']),
  }
}

export function removeReplicaAction(shard: Shard): Action {
  return {
    title: `Remove a replica of shard ${shard.id}`,
    about: 'Only learners, and replicas beyond the replication factor, can be removed.',
    verb: 'Remove',
    isDangerous: true,
    fields: [
      {
        kind: 'choice',
        name: 'store',
        label: 'Store',
        initial: shard.replicas.find(({ store }) => store !== shard.leader)?.store ?? '',
        options: storeOptions(holders(shard)),
      },
    ],
    plan: ({ store = '' }) =>
      store === '' ? 'The shard has no replica to remove.' : request(shard, 'remove-replica', { store }, [store]),
  }
}
