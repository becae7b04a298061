/** This store's effective configuration, with editing of dynamic settings. */
import type { Responder } from '../api/cluster.ts'
import type { Setting } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { link, type Route } from '../app/route.ts'
import { type Child, h } from '../dom/node.ts'
import { type Action, act } from '../parts/actions/action.ts'
import { separated } from '../parts/actions/command.ts'
import { badge, button, card, heading, responderName, shown, textOf } from '../parts/components.ts'
import { visible } from '../parts/kv/keys.ts'
import { settingText, settingValue } from '../parts/setting-text.ts'
import { table } from '../parts/table.ts'

type Row = readonly [name: string, setting: Setting]

export function openSettings(context: Context, route: Route): Page {
  let filter = route.query.get('filter') ?? ''
  const settings = new Loaded(context, 'settings', () =>
    context.client.json<Readonly<Record<string, Setting>>>('admin/config'),
  )
  const responder = new Loaded(context, 'version', () => context.client.json<Responder>('version'))
  return {
    title: 'Settings',
    refresh: async () => void (await Promise.all([settings.load(), responder.load()])),
    render: () => [
      heading(
        'Settings',
        h('input', {
          type: 'search',
          placeholder: 'Filter',
          'aria-label': 'Filter',
          'data-search': true,
          value: filter,
          oninput: (event: Event) => {
            filter = textOf(event)
            context.rename(link('settings', '', { filter }))
          },
        }),
      ),
      shown(settings, (all) => {
        const rows = Object.entries(all).filter(([name]) => name.toLowerCase().includes(filter.trim().toLowerCase()))
        return card(
          undefined,
          h(
            'p.muted',
            'The effective settings of ',
            responderName(responder.value),
            '. Changes apply to the whole cluster immediately.',
          ),
          settingTable(rows, () => void settings.load(), context),
        )
      }),
    ],
  }
}

function settingTable(rows: readonly Row[], changed: () => void, context: Context) {
  return table<Row>(
    [
      { name: 'Setting', cell: ([name]) => h('code', visible(name)) },
      { name: 'Value', cell: ([, { value, unit }]) => h('code.setting', visible(settingText(value, unit))) },
      {
        name: 'From',
        cell: ([, { source }]) =>
          badge(source, source === 'default' ? 'idle' : source === 'cluster' ? 'busy' : 'plain'),
      },
      {
        name: 'Default',
        cell: ([, { source, default: usual, unit }]) =>
          h('span.muted', source === 'default' ? 'same' : visible(settingText(usual, unit))),
      },
      {
        name: '',
        cell: ([name, setting]) =>
          setting.dynamic
            ? button('Change …', () => act(context, settingAction(name, setting, changed)))
            : h('span.muted', 'requires restart'),
      },
    ],
    rows,
    { label: 'Settings', key: ([name]) => name, empty: 'No matching settings.' },
  )
}

/** Changes a cluster-wide setting. Values use configuration file syntax, and the gateway validates them. */
function settingAction(name: string, setting: Setting, changed: () => void): Action {
  return {
    title: `Change ${name}`,
    about: [
      'Applies to all stores immediately, and persists across restarts. Default: ',
      h('code', visible(settingText(setting.default, setting.unit))),
      '.',
    ],
    verb: 'Change',
    fields: [
      {
        kind: 'text',
        name: 'value',
        label: "Value (null restores each store's startup value)",
        initial: settingText(setting.value, setting.unit),
      },
    ],
    plan: ({ value = '' }) => {
      if (value.trim() === '') return 'Enter a value.'
      return {
        method: 'PATCH',
        path: 'admin/config',
        json: nested(name.split('.'), settingValue(value.trim(), setting)),
        command: ['config', 'set', ...separated([name, value.trim()])],
      }
    },
    preview: (response) => previewOf(response as Readonly<Record<string, Setting>>),
    done: changed,
  }
}

function previewOf(settings: Readonly<Record<string, Setting>>): Child {
  const rows = Object.entries(settings)
  if (rows.length === 0) return h('p.muted', 'The setting is unchanged.')
  return rows.map(([name, { value, source, unit, warning }]) =>
    h(
      'p',
      { key: name },
      h('code', visible(name)),
      ' becomes ',
      h('code', visible(settingText(value, unit))),
      `, from ${source}`,
      warning !== undefined && [h('br'), h('b', 'Warning: '), visible(warning)],
    ),
  )
}

function nested([first = '', ...rest]: readonly string[], value: unknown): Readonly<Record<string, unknown>> {
  return Object.fromEntries([[first, rest.length === 0 ? value : nested(rest, value)]])
}
