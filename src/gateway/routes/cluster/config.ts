/**
 * Routes to show and change settings and list recent changes. The placement driver stores cluster settings, and
 * `SettingsPort` provides the schema.
 */

import { FORGOTTEN_SETTING_PREFIX, formatDurationMs } from '../../../base/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import type { SettingDocument } from '../../documents/index.ts'
import { decodeDocument, documentTypeOf } from '../../encoding/document.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import { LEADER_ZONE, leaderZoneIn, leaderZoneProblem } from '../../health/labels.ts'
import type { Exchange } from '../../http/exchange.ts'
import { ADMIN_BODY_BYTES_MAX } from '../../limits.ts'
import { isTokenSetting } from '../../middleware/stored-tokens.ts'
import { dryRunParameter, json, operating } from '../../openapi/admin-definitions.ts'
import { anyDocument } from '../../openapi/common-schemas.ts'
import type { Handler, RouteDefinition } from '../../openapi/route-definition.ts'
import type { GatewayOptions } from '../../options.ts'
import type { ClusterSettings, SettingsPlan, SettingsPort, SettingsView } from '../../ports/settings-port.ts'
import { fetchMap } from './cluster-survey.ts'
import { requestFromDriver } from './driver-request.ts'
import * as schemas from './schemas.ts'

/** Settings must remain visible while the placement driver has no leader. */
const SHOW_TIMEOUT_MS = 2_000
/** Attempts for a change that conflicts with concurrent ones. */
const ATTEMPTS_MAX = 5

export function configRoutes({ settings }: GatewayOptions): RouteDefinition[] {
  return [
    operating({
      path: '/admin/config',
      handler: showConfig(settings),
      operationId: 'showConfig',
      summary: "List this store's settings with their values, defaults and sources; secrets are redacted",
      responses: [json(schemas.settings, 'The settings by dotted name')],
    }),
    operating({
      method: 'PATCH',
      path: '/admin/config',
      handler: patchConfig(settings),
      operationId: 'patchConfig',
      summary: 'Change cluster settings at runtime; responds once every live store has applied them',
      parameters: [dryRunParameter],
      body: {
        description: 'A merge patch with the structure of the configuration file; null removes an override',
        content: [
          { type: 'application/json', schema: anyDocument },
          { type: 'application/merge-patch+json', schema: anyDocument },
        ],
      },
      responses: [json(schemas.settings, 'The current values of the patched settings')],
    }),
    operating({
      path: '/admin/config/history',
      handler: showConfigHistory(settings),
      operationId: 'showConfigHistory',
      summary: 'List changes to cluster settings, newest first',
      responses: [json(schemas.settingsHistory, 'Recent changes')],
    }),
  ]
}

export function showConfig(port: SettingsPort | undefined): Handler {
  return async (exchange) => {
    const settings = present(port)
    exchange.sendJson(200, settings.show(await newestSettings(exchange, settings)))
  }
}

async function newestSettings(exchange: Exchange, port: SettingsPort): Promise<ClusterSettings> {
  const { router } = exchange.services
  const timeoutMs = Math.min(SHOW_TIMEOUT_MS, exchange.remainingMs)
  try {
    return kept(await router.admin.operate({ what: 'show-settings' }, { timeoutMs, signal: exchange.signal })).settings
  } catch (error) {
    // If the placement driver is unreachable, show the last known settings.
    if (!(error instanceof FlotillaError)) throw error
    return port.cache
  }
}

/** Applies a patch atomically. */
export function patchConfig(port: SettingsPort | undefined): Handler {
  return async (exchange) => {
    const settings = present(port)
    const isDryRun = exchange.query.boolean('dry_run')
    const bytes = await exchange.readBody(ADMIN_BODY_BYTES_MAX, 'INVALID_ARGUMENT')
    const patch = decodeDocument(bytes, documentTypeOf(exchange.requestHeaders['content-type']))
    for (let attempt = 1; ; attempt++) {
      const before = kept(await requestFromDriver(exchange, { what: 'show-settings' }))
      const plan = settings.plan(before.settings, patch)
      if (!plan.ok) throw invalidArgument(plan.errors.join('; '), 'GET /admin/config lists the settings.')
      const document = await withWarnings(exchange, plan.shown)
      if (isDryRun || plan.changes.length === 0) {
        exchange.sendJson(200, document)
        return
      }
      try {
        await change(exchange, settings, before, plan)
        exchange.sendJson(200, document)
        return
      } catch (error) {
        // After a concurrent change, retry against the new settings.
        const isConflict = error instanceof FlotillaError && error.code === 'OPERATOR_CONFLICT'
        if (!isConflict || attempt === ATTEMPTS_MAX) throw error
      }
    }
  }
}

/** An unknown leader zone is accepted, because its stores may be about to join. */
async function withWarnings(exchange: Exchange, patched: SettingsView): Promise<SettingsView> {
  const zone = leaderZoneIn(patched)
  const warning = zone === undefined ? undefined : leaderZoneProblem(zone, await fetchMap(exchange))
  return warning === undefined
    ? patched
    : { ...patched, [LEADER_ZONE]: { ...(patched[LEADER_ZONE] as object), warning } }
}

async function change(
  exchange: Exchange,
  port: SettingsPort,
  before: Kept,
  { changes, shown }: Extract<SettingsPlan, { readonly ok: true }>,
): Promise<void> {
  const by = exchange.grant?.name ?? exchange.remoteAddress
  exchange.mayHaveWritten = true
  const after = kept(
    await requestFromDriver(exchange, { what: 'configure', settings: changes, expectedVersion: before.version, by }),
  )
  // The driver notifies stores, but a standalone gateway first learns of the change here.
  port.update(after.version, after.settings)
  if (after.version === before.version) return
  const describe = (name: string, value: unknown): string => {
    const { unit } = shown[name] as SettingDocument
    return `${name}: ${valueText(port, name, before.settings.get(name), unit)} -> ${valueText(port, name, value, unit)}`
  }
  exchange.services.events.emit({
    type: 'config_changed',
    data: {
      version: after.version,
      by,
      changes: changes.map(([name, value]) => describe(name, value)).join(', '),
      requestId: exchange.requestId,
      ...(after.unreached.length === 0 ? {} : { unreached: after.unreached.join(',') }),
    },
  })
}

/** Null and undefined mean that there is no cluster override. */
function valueText(port: SettingsPort, name: string, value: unknown, unit: SettingDocument['unit']): string {
  if (value === null || value === undefined) return 'not set'
  if (typeof value !== 'number' || unit === undefined) return JSON.stringify(port.display(name, value))
  return unit === 'ms' ? formatDurationMs(value) : `${value} bytes`
}

interface HistoryChange {
  readonly version: number
  readonly ts: string
  readonly by: string
  readonly settings: readonly { readonly name: string; readonly before: unknown; readonly after: unknown }[]
}

export function showConfigHistory(port: SettingsPort | undefined): Handler {
  return async (exchange) => {
    const settings = present(port)
    const { changes } = (await requestFromDriver(exchange, { what: 'settings-history' })) as {
      changes: readonly HistoryChange[]
    }
    const safe = (name: string, value: unknown): unknown => (value === null ? null : settings.display(name, value))
    exchange.sendJson(200, {
      changes: changes
        .filter(
          (each) =>
            !each.settings.some(({ name }) => isTokenSetting(name) || name.startsWith(FORGOTTEN_SETTING_PREFIX)),
        )
        .map((each) => ({
          ...each,
          settings: each.settings.map(({ name, before, after }) => ({
            name,
            before: safe(name, before),
            after: safe(name, after),
          })),
        })),
    })
  }
}

/** The cluster's settings as the placement driver keeps them. */
interface Kept {
  readonly version: number
  readonly settings: ClusterSettings
  /** Stores that have not confirmed a change yet. */
  readonly unreached: readonly string[]
}

export function kept(document: unknown): Kept {
  const {
    version,
    settings,
    unreached = [],
  } = document as {
    version: number
    settings: Record<string, unknown>
    unreached?: readonly string[]
  }
  return { version, settings: new Map(Object.entries(settings)), unreached }
}

function present(port: SettingsPort | undefined): SettingsPort {
  if (port === undefined)
    throw rejection('ROUTE_NOT_FOUND', 'this standalone gateway does not expose its configuration')
  return port
}
