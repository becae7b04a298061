/** `flotilla token create|ls|revoke`: manages the access tokens that the cluster stores. */
import { type Command, Option } from 'commander'
import type { TokenDocument } from '../../../src/gateway/documents/index.ts'
import { parseInterval } from '../../backup/schedule.ts'
import {
  type Column,
  displayJsonKey,
  formatTable,
  parseResponse,
  parseWhole,
  printable,
  type Session,
  UsageError,
  write,
} from '../../cli/index.ts'
import { examples, type Registry, withSession } from '../registry.ts'

type Changed = TokenDocument & { readonly token?: string; readonly unreached: readonly string[] }

interface CreateFlags {
  readonly role: string
  readonly prefix?: string[]
  readonly rate?: string
  readonly expires?: string
}

const COLUMNS: readonly Column<TokenDocument>[] = [
  ...(['name', 'source', 'role', 'rate', 'expiresAt'] as const).map((name) => ({
    name,
    value: (token: TokenDocument) => token[name],
  })),
  {
    name: 'prefixes',
    value: ({ prefixes }) => prefixes.join(' '),
    show: ({ prefixes }) => prefixes.map((key) => displayJsonKey({ key })).join(' ') || '(all keys)',
  },
]

export function addStoredTokens(parent: Command, registry: Registry): void {
  parent
    .command('create')
    .description('create a token for all gateways, and print it once')
    .argument('<name>', 'name in events and metrics')
    .addOption(new Option('--role <role>', 'its rights').choices(['read', 'write', 'admin']).makeOptionMandatory())
    .option('--prefix <prefix>', 'restrict it to these keys; repeatable', (prefix, all: string[] = []) => [
      ...all,
      prefix,
    ])
    .option('--rate <n>', 'limit its operations per second on each gateway')
    .option('--expires <duration>', 'expire it after this time, such as 90d')
    .addHelpText('after', examples('flotilla token create acme --role write --prefix t/acme/ --expires 90d'))
    .action((name: string, flags: CreateFlags, command: Command) => {
      const rate = flags.rate === undefined ? undefined : parseWhole('--rate', flags.rate, 1, 1e9)
      const expiresIn = flags.expires === undefined ? undefined : parseInterval(flags.expires, '--expires') / 1000
      const body = Buffer.from(JSON.stringify({ name, role: flags.role, prefixes: flags.prefix, rate, expiresIn }))
      const headers = { 'Content-Type': 'application/json' }
      return withSession(registry, command, (session) =>
        change(session, { method: 'POST', path: '/admin/tokens', headers, body }),
      )
    })
  parent
    .command('ls')
    .alias('list')
    .description('list the tokens')
    .addHelpText('after', examples('flotilla token ls'))
    .action((_flags: object, command: Command) =>
      withSession(registry, command, async (session) => {
        const { document, text: raw } = await session.getJson<{ tokens: TokenDocument[] }>('/admin/tokens')
        const items = document.tokens
        await session.print({ document, items, columns: COLUMNS, table: () => formatTable(items, COLUMNS), raw })
      }),
    )
  parent
    .command('revoke')
    .description('revoke a stored token, and end its streams and waits')
    .argument('<name>', 'token name')
    .addHelpText('after', examples('flotilla token revoke acme'))
    .action((name: string, _flags: object, command: Command) => {
      // A secret in the path would appear in audit events.
      if (!/^[\w-]{1,64}$/.test(name) || /^flotilla_.{43}$/.test(name))
        throw new UsageError('the argument must be the name of a token, not the token itself')
      return withSession(registry, command, (session) =>
        change(session, { method: 'DELETE', path: `/admin/tokens/${name}` }),
      )
    })
}

async function change(session: Session, request: Parameters<Session['client']['send']>[0]): Promise<void> {
  const { body } = await session.client.send(request)
  const document = parseResponse<Changed>(body.toString())
  const { name, token, unreached } = document
  await session.print({
    document,
    items: [document],
    columns: token === undefined ? COLUMNS : [...COLUMNS, { name: 'token', value: () => token }],
    table: () =>
      token === undefined ? `revoked ${name}` : `${token}\n\nStore this token now; it cannot be shown again.`,
    raw: body,
  })
  if (unreached.length === 0) return
  const effect =
    token === undefined
      ? 'Such a store rejects the token once it reaches any store that has confirmed. Until then, the token can use only the data on its side of the partition.'
      : 'A store accepts the token once it reaches the placement driver.'
  await write(session.context.stderr, `warning: not confirmed by ${printable(unreached.join(', '))}. ${effect}\n`)
}
