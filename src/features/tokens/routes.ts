/**
 * Routes to create, list and revoke the access tokens that the cluster stores, and to tell a caller its rights. No
 * response contains a hash.
 */
import { createHash, randomBytes } from 'node:crypto'
import { z } from 'zod'
import {
  LIMITS,
  latin1ToBytes,
  REVOCATION_SETTING,
  REVOKED_SETTING_PREFIX,
  revocationIn,
  sleep,
  TOKEN_SETTING_PREFIX,
  utf8Decode,
  utf8Encode,
} from '../../base/index.ts'
import type { AccessDocument, TokenDocument } from '../../gateway/documents/index.ts'
import {
  type AccessToken,
  absent,
  dryRunParameter,
  type Exchange,
  invalidArgument,
  json,
  kept,
  operating,
  type RouteDefinition,
  rejection,
  requestFromDriver,
  revokedHashesIn,
  type SettingsPort,
  type StoredToken,
  storedTokensIn,
  validatedBody,
} from '../../gateway/index.ts'
import { FlotillaError } from '../../protocol/index.ts'

const SECRET_BYTES = 32
/** About 2,000 tokens with one prefix each. They are part of every saved state of the placement group. */
const STORED_BYTES_MAX = 512 * 1024
/** The revoked tokens whose hashes are kept, at about 100 bytes each. */
const REVOKED_MAX = 1_000
const RETRY_MS_MAX = 100

const role = z.enum(['read', 'write', 'admin'])
const isPrefix = (text: string): boolean =>
  text !== '' && text.isWellFormed() && utf8Encode(text).length <= LIMITS.keyBytesMax
const creation = z.strictObject({
  name: z
    .string()
    .regex(/^[A-Za-z0-9][\w-]{0,63}$/, '1 to 64 letters, digits, "_" and "-", starting with a letter or digit'),
  role,
  prefixes: z
    .array(z.string().refine(isPrefix, 'text of 1 to 4096 bytes'))
    .min(1, 'omitted, or not empty')
    .max(100)
    .optional(),
  rate: z
    .int('a whole number of operations per second, at least 1')
    .min(1)
    .optional()
    .describe('Operations per second on each gateway.'),
  expiresIn: z
    .int(`a whole number of seconds from 1 to ${LIMITS.ttlSecondsMax}`)
    .min(1)
    .max(LIMITS.ttlSecondsMax)
    .optional()
    .describe('Seconds.'),
})
const token = z.object({
  name: z.string(),
  source: z.enum(['cluster', 'file']).describe("`file` is the responding gateway's configuration."),
  role,
  prefixes: z.array(z.string()).describe('Empty if all keys are allowed.'),
  rate: z.int().nullable(),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
  expiresAt: z.string().nullable(),
}) satisfies z.ZodType<TokenDocument>
const changed = token.extend({ unreached: z.array(z.string()).describe('Stores that have not confirmed the change.') })
const access = token.pick({ role: true, prefixes: true, expiresAt: true }).extend({
  name: z.string().nullable().describe('Null if the gateway does not authenticate requests.'),
}) satisfies z.ZodType<AccessDocument>

export function tokenRoutes(settings: SettingsPort | undefined): RouteDefinition[] {
  return [
    operating({
      path: '/access',
      handler: showAccess,
      role: 'read',
      operationId: 'showAccess',
      summary: "Get the name, role, prefixes and expiry time of the caller's token",
      responses: [json(access, 'The rights of the caller')],
    }),
    operating({
      path: '/admin/tokens',
      handler: listTokens,
      operationId: 'listTokens',
      summary: 'List access tokens',
      responses: [json(z.object({ tokens: z.array(token) }), 'The tokens by name')],
    }),
    operating({
      method: 'POST',
      path: '/admin/tokens',
      handler: (exchange) => createToken(exchange, settings),
      operationId: 'createToken',
      summary: 'Create an access token for all gateways',
      parameters: [dryRunParameter],
      body: { description: 'Its name and rights', content: [{ type: 'application/json', schema: creation }] },
      responses: [
        json(
          changed.extend({ token: z.string().describe('The secret, which cannot be read again.') }),
          'The token',
          201,
        ),
        json(changed, 'Dry run: the token was not created'),
        { status: 412, description: 'The name is in use, or the gateway does not authenticate requests' },
      ],
    }),
    operating({
      method: 'DELETE',
      path: '/admin/tokens/{token}',
      handler: (exchange) => revokeToken(exchange, settings),
      operationId: 'revokeToken',
      summary: 'Revoke a stored token, and end its streams and waits',
      parameters: [{ in: 'path', name: 'token', description: 'The name of a token', required: true }, dryRunParameter],
      responses: [json(changed, 'The revoked token'), absent('stored token')],
    }),
  ]
}

function showAccess(exchange: Exchange): void {
  const { grant } = exchange
  const expiresAtMs = grant?.token.expiresAtMs
  const expiresAt = expiresAtMs === undefined ? null : new Date(expiresAtMs).toISOString()
  const document: AccessDocument =
    grant === undefined
      ? { name: null, role: 'admin', prefixes: [], expiresAt }
      : { name: grant.name, role: grant.token.role, prefixes: prefixTexts(grant.token), expiresAt }
  exchange.sendJson(200, document)
}

async function listTokens(exchange: Exchange): Promise<void> {
  const { settings } = kept(await requestFromDriver(exchange, { what: 'show-settings' }))
  const tokens = [
    ...exchange.services.configuredTokens().map(configuredDocument),
    ...Array.from(storedTokensIn(settings), ([name, stored]) => storedDocument(name, stored)),
  ]
  exchange.sendJson(200, { tokens: tokens.sort((a, b) => (a.name < b.name ? -1 : 1)) })
}

async function createToken(exchange: Exchange, port: SettingsPort | undefined): Promise<void> {
  const { name, role, prefixes = [], rate = null, expiresIn } = await validatedBody(exchange, creation)
  const { grant, services } = exchange
  if (grant === undefined) {
    const hint = 'Add an admin token to gateway.tokens first: flotilla token new'
    throw rejection(
      'PRECONDITION_FAILED',
      'this gateway does not authenticate requests, so a token would restrict nothing',
      hint,
    )
  }
  grant.requireRange('', undefined)
  if (role === 'admin' && prefixes.length > 0) throw invalidArgument('an admin token must not have prefixes')
  const secret = `flotilla.${name}.${randomBytes(SECRET_BYTES).toString('base64url')}`
  const createdAtMs = services.clock.wallMs()
  const expiresAtMs = expiresIn === undefined ? null : createdAtMs + 1000 * expiresIn
  const hash = createHash('sha256').update(secret).digest('hex')
  const stored = { hash, role, prefixes, rate, createdAtMs, createdBy: grant.name, expiresAtMs }
  const document = await change(exchange, port, name, stored, (tokens) => {
    if (tokens.has(name) || isConfigured(exchange, name))
      throw rejection(
        'PRECONDITION_FAILED',
        `a token named ${name} already exists`,
        'Choose another name, or revoke it.',
      )
    if (Buffer.byteLength(JSON.stringify([...tokens, stored])) > STORED_BYTES_MAX)
      throw invalidArgument(`the stored tokens must total at most ${STORED_BYTES_MAX} bytes`, 'Revoke unused tokens.')
    return stored
  })
  if (exchange.query.boolean('dry_run')) exchange.sendJson(200, document)
  else exchange.sendJson(201, { token: secret, ...document })
}

async function revokeToken(exchange: Exchange, port: SettingsPort | undefined): Promise<void> {
  const name = exchange.pathParameter('token')
  const document = await change(exchange, port, name, null, (tokens) => {
    const stored = tokens.get(name)
    if (stored !== undefined) return stored
    const hint = isConfigured(exchange, name)
      ? 'Remove it from gateway.tokens on each store, and send SIGHUP.'
      : undefined
    throw rejection('TOKEN_NOT_FOUND', 'the cluster stores no token with this name', hint)
  })
  exchange.sendJson(200, document)
}

/** `check` validates the change against the current tokens, and returns the one to describe. */
async function change(
  exchange: Exchange,
  port: SettingsPort | undefined,
  name: string,
  value: StoredToken | null,
  check: (tokens: ReadonlyMap<string, StoredToken>) => StoredToken,
): Promise<object> {
  const { clock, random, events } = exchange.services
  const by = exchange.grant?.name ?? exchange.remoteAddress
  let sent: StoredToken | undefined
  for (;;) {
    const before = kept(await requestFromDriver(exchange, { what: 'show-settings' }))
    const tokens = storedTokensIn(before.settings)
    // After a lost reply, the change conflicts with itself. Sending it again changes nothing, and waits for the stores.
    if (sent === undefined || tokens.get(name)?.hash !== value?.hash) sent = check(tokens)
    const document = storedDocument(name, sent)
    if (exchange.query.boolean('dry_run')) return { ...document, unreached: [] }
    exchange.mayHaveWritten = true
    try {
      const record = [TOKEN_SETTING_PREFIX + name, value] as const
      const isRemoval = value === null && tokens.has(name)
      const settings = isRemoval ? [record, ...revocationRecords(before.settings, sent, clock.wallMs())] : [record]
      const after = kept(
        await requestFromDriver(exchange, { what: 'configure', settings, expectedVersion: before.version, by }),
      )
      // A token that revokes itself still receives the response.
      if (name === exchange.grant?.name) exchange.authority = undefined
      port?.update(after.version, after.settings)
      events.emit({ type: value === null ? 'token_revoked' : 'token_created', data: { name, role: document.role, by } })
      return { ...document, unreached: after.unreached }
    } catch (error) {
      const code = error instanceof FlotillaError ? error.code : undefined
      if (code !== 'OPERATOR_CONFLICT' || exchange.remainingMs < 2 * RETRY_MS_MAX) throw error
      await sleep(clock, random.below(RETRY_MS_MAX))
    }
  }
}

/** Raises the number of the latest revocation, and keeps the token's hash in place of the oldest one. */
function revocationRecords(
  settings: ReadonlyMap<string, unknown>,
  { hash }: StoredToken,
  wallMs: number,
): (readonly [string, string | number | null])[] {
  // The time keeps the number rising after a recovery or a restore has lost the previous one.
  const revocation = Math.max(revocationIn(settings) + 1, Math.floor(wallMs))
  const forgotten = [...revokedHashesIn(settings).keys()].slice(0, 1 - REVOKED_MAX)
  return [
    [REVOCATION_SETTING, revocation],
    [REVOKED_SETTING_PREFIX + revocation, hash],
    ...forgotten.map((name) => [name, null] as const),
  ]
}

function isConfigured({ services }: Exchange, name: string): boolean {
  return services.configuredTokens().some((each) => each.name === name)
}

function storedDocument(
  name: string,
  { role, prefixes, rate, createdAtMs, createdBy, expiresAtMs }: StoredToken,
): TokenDocument {
  const expiresAt = expiresAtMs === null ? null : new Date(expiresAtMs).toISOString()
  return {
    name,
    source: 'cluster',
    role,
    prefixes,
    rate,
    createdAt: new Date(createdAtMs).toISOString(),
    createdBy,
    expiresAt,
  }
}

function prefixTexts({ prefixes }: AccessToken): string[] {
  return prefixes.map((prefix) => utf8Decode(latin1ToBytes(prefix)) ?? prefix)
}

function configuredDocument(token: AccessToken): TokenDocument {
  const { name, role, rate } = token
  return {
    name,
    source: 'file',
    role,
    prefixes: prefixTexts(token),
    rate: rate ?? null,
    createdAt: null,
    createdBy: null,
    expiresAt: null,
  }
}
