/** Actions on stores. */
import type { Store } from '../../api/shapes.ts'
import { h } from '../../dom/node.ts'
import { labelList } from '../components.ts'
import { visible } from '../kv/keys.ts'
import type { Action, Plan } from './action.ts'

type Change = 'drain' | 'decommission' | 'recommission'

const ABOUT: Readonly<Record<Change, string>> = {
  drain: 'Moves all leaders off the store and keeps its replicas. Use this before a restart or maintenance.',
  decommission: 'Moves all replicas to other stores and removes this store permanently.',
  recommission: 'Returns the store to service, so that it can hold leaders and replicas again.',
}

const VERBS: Readonly<Record<Change, string>> = {
  drain: 'Drain',
  decommission: 'Decommission',
  recommission: 'Recommission',
}

function change(store: Store, kind: Change): Plan {
  const path = `admin/stores/${encodeURIComponent(store.id)}/${kind}`
  return { method: 'POST', path, command: ['store', kind, store.id] }
}

export function storeChangeAction(store: Store, kind: Change): Action {
  return {
    title: `${VERBS[kind]} ${visible(store.id)}`,
    about: ABOUT[kind],
    verb: VERBS[kind],
    isDangerous: kind === 'decommission',
    plan: () => change(store, kind),
  }
}

/** Returns the changes that are valid in the store's current state. */
export function storeChanges(store: Store): readonly Change[] {
  switch (store.state) {
    case 'up':
    case 'suspect':
    case 'down':
      return ['drain', 'decommission']
    case 'draining':
    case 'decommissioning':
      return ['recommission']
    case 'gone':
    case 'registered':
      return []
  }
}

export function labelsAction(store: Store): Action {
  const before = Object.entries(store.labels)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ')
  return {
    title: `Labels of ${visible(store.id)}`,
    about: 'The replicas of a shard are spread across different zone and host labels.',
    verb: 'Change',
    fields: [{ kind: 'text', name: 'labels', label: 'Labels', initial: before, hint: 'zone=z1 host=a' }],
    plan: ({ labels: text = '' }) => {
      const labels = readLabels(text)
      if (labels === undefined) return 'Labels must be name=value pairs, separated by spaces.'
      const patch: Record<string, string | null> = {}
      for (const name of Object.keys(store.labels)) if (!(name in labels)) patch[name] = null
      for (const [name, value] of Object.entries(labels)) if (store.labels[name] !== value) patch[name] = value
      const args = Object.entries(patch).map(([name, value]) => `${name}=${value ?? ''}`)
      if (args.length === 0) return 'The labels are unchanged.'
      const path = `admin/stores/${encodeURIComponent(store.id)}`
      return { method: 'PATCH', path, json: { labels: patch }, command: ['store', 'label', store.id, ...args] }
    },
    preview: (response) => h('p', 'The labels will be ', labelList((response as Store).labels), '.'),
  }
}

function readLabels(text: string): Readonly<Record<string, string>> | undefined {
  const labels = new Map<string, string>()
  for (const word of text.split(/\s+/).filter((each) => each !== '')) {
    const [, name, value] = /^([^=]+)=(.+)$/.exec(word) ?? []
    if (name === undefined || value === undefined) return undefined
    labels.set(name, value)
  }
  return Object.fromEntries(labels)
}

/** `onForgotten` is called after the store's record is deleted. */
export function forgetAction(store: Store, onForgotten: () => void): Action {
  const path = `admin/nodes/${encodeURIComponent(store.id)}`
  return {
    title: `Forget ${visible(store.id)}`,
    about: 'Deletes the record of a store that never joined or has been removed.',
    verb: 'Forget',
    isDangerous: true,
    plan: () => ({ method: 'DELETE', path, command: ['store', 'forget', store.id] }),
    done: onForgotten,
    preview: () => h('p', 'The store will be removed from the list.'),
  }
}
