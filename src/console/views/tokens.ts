/** Lists, creates and revokes access tokens. */
import type { Token } from '../api/shapes.ts'
import { Loaded } from '../app/loaded.ts'
import type { Context, Page } from '../app/page.ts'
import { type Child, h } from '../dom/node.ts'
import { type Action, act, type Plan } from '../parts/actions/action.ts'
import type { Values } from '../parts/actions/fields.ts'
import { badge, button, card, heading, keyNode, shown } from '../parts/components.ts'
import { clockSecond, rate } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import { type Column, table } from '../parts/table.ts'

/** The gateway's limit is 1,000,000,000 seconds. */
const DAYS_MAX = 11_574

interface Changed extends Token {
  readonly token?: string
  readonly unreached: readonly string[]
}

export function openTokens(context: Context): Page {
  const tokens = new Loaded(context, 'tokens', () => context.client.json<{ tokens: Token[] }>('admin/tokens'))
  const open = (action: Action) => () =>
    act(context, {
      ...action,
      result: (changed) => unreachedNotice(changed as Changed),
    })
  const columns: readonly Column<Token>[] = [
    { name: 'Name', cell: ({ name }) => h('code', visible(name)) },
    { name: 'Role', cell: ({ role }) => badge(role, 'plain') },
    { name: 'Keys', cell: scopeOf },
    { name: 'Rate', cell: (token) => (token.rate === null ? 'unlimited' : rate(token.rate)), isNumber: true },
    { name: 'Expires', cell: ({ expiresAt }) => expiryText(expiresAt, context.world.nowMs()) },
    {
      name: '',
      cell: ({ name, source }) =>
        source === 'file' ? h('span.muted', 'from the configuration') : button('Revoke …', open(revocation(name))),
    },
  ]
  const empty = 'This gateway does not authenticate requests. The first token must be in gateway.tokens.'
  return {
    title: 'Tokens',
    refresh: () => tokens.load(),
    render: () => [
      heading('Tokens', button('New token …', open(CREATION))),
      shown(tokens, (all) =>
        card(
          undefined,
          table(columns, all.tokens, { label: 'Tokens', key: ({ source, name }) => `${source} ${name}`, empty }),
        ),
      ),
    ],
  }
}

const CREATION: Action = {
  title: 'New token',
  about: 'The token is valid on all gateways. The cluster stores only its hash.',
  verb: 'Create',
  fields: [
    { kind: 'text', name: 'name', label: 'Name', initial: '' },
    {
      kind: 'choice',
      name: 'role',
      label: 'Role',
      initial: 'read',
      options: ['read', 'write', 'admin'].map((role) => [role, role]),
    },
    { kind: 'text', name: 'prefix', label: 'Key prefix', initial: '', hint: 'All keys' },
    { kind: 'text', name: 'limit', label: 'Operations per second on each gateway', initial: '', hint: 'Unlimited' },
    { kind: 'text', name: 'days', label: 'Days until it expires', initial: '', hint: 'Never' },
  ],
  plan: planCreation,
  secret: (created) => (created as Changed).token,
  preview: (token) => h('p', `Grants the role ${(token as Token).role} for `, scopeOf(token as Token)),
}

function planCreation({ name = '', role = '', prefix = '', limit = '', days = '' }: Values): Plan | string {
  if (name === '') return 'Enter a name.'
  if (!/^\d*$/.test(limit + days)) return 'The rate and the days must be whole numbers.'
  if (days !== '' && (Number(days) < 1 || Number(days) > DAYS_MAX))
    return `The days must be from 1 to ${DAYS_MAX}, or empty for a token that never expires.`
  const flags = Object.entries({ '--role': role, '--prefix': prefix, '--rate': limit, '--expires': days && `${days}d` })
  return {
    method: 'POST',
    path: 'admin/tokens',
    json: {
      name,
      role,
      ...(prefix && { prefixes: [prefix] }),
      ...(limit && { rate: Number(limit) }),
      ...(days && { expiresIn: Number(days) * 86_400 }),
    },
    command: ['token', 'create', name, ...flags.flatMap(optionWords)],
  }
}

/** The CLI would read a separate value such as `-old` as its global option `-o`. */
function optionWords([flag, value]: readonly [string, string]): string[] {
  if (value === '') return []
  return value.startsWith('-') ? [`${flag}=${value}`] : [flag, value]
}

function revocation(name: string): Action {
  return {
    title: `Revoke ${name}`,
    about: 'Its requests are rejected, and its watches and waits end. This cannot be undone.',
    verb: 'Revoke',
    isDangerous: true,
    plan: () => ({
      method: 'DELETE',
      path: `admin/tokens/${encodeURIComponent(name)}`,
      command: ['token', 'revoke', name],
    }),
    preview: (token) => h('p', `Removes the role ${(token as Token).role} for `, scopeOf(token as Token)),
  }
}

function scopeOf({ prefixes }: Token): Child {
  return prefixes.length === 0 ? 'all keys' : prefixes.map((prefix) => [keyNode(prefix), ' '])
}

function unreachedNotice({ unreached }: Changed): Child {
  return (
    unreached.length > 0 && h('p.notice.bad', `These stores have not confirmed the change yet: ${unreached.join(', ')}`)
  )
}

function expiryText(expiresAt: string | null, nowMs: number): string {
  if (expiresAt === null) return 'never'
  return clockSecond(expiresAt, nowMs) + (Date.parse(expiresAt) <= nowMs ? ' (expired)' : '')
}
