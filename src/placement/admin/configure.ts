import type { StoreId } from '../../../shard-map/index.ts'
import type { ClusterConfig, ConfigChange, JsonValue, PlacementCommand, PlacementResult } from '../../machine/index.ts'
import { type ErrorValue, errorValue, type OperateRequest, timeout } from '../../protocol/index.ts'
import { timeText } from './responses.ts'

/**
 * Handles requests to read and change the dynamic cluster settings, and to list their history. The gateway has
 * validated the values against the schema. This module only rejects changes that cannot be applied at runtime.
 */
export interface ConfigureContext {
  readonly machine: { readonly config: ClusterConfig; readonly configHistory: readonly ConfigChange[] }
  readonly wallMs: number
  readonly acceptsSetting: (name: string, value: JsonValue) => boolean
  readonly propose: (command: PlacementCommand, done: (result: PlacementResult | undefined) => void) => void
  /** Pushes the settings to all stores and reports those that did not acknowledge. */
  readonly spread: (done: (unreached: readonly StoreId[]) => void) => void
}

export function settingsDocument({ machine }: ConfigureContext): object {
  const { version, settings } = machine.config
  return { version, settings: Object.fromEntries(settings) }
}

/** The change history, newest first. */
export function historyDocument({ machine }: ConfigureContext): object {
  const changes = machine.configHistory.map(({ version, atMs, by, settings }) => ({
    version,
    ts: timeText(atMs),
    by,
    settings: settings.map(([name, before, after]) => ({ name, before, after })),
  }))
  return { changes: changes.reverse() }
}

export function configure(
  context: ConfigureContext,
  request: OperateRequest & { readonly what: 'configure' },
  done: (document: object | undefined, error: ErrorValue | undefined) => void,
): void {
  const { settings, expectedVersion, by } = request
  const unsupported = settings.find(([name, value]) => !context.acceptsSetting(name, value))
  if (unsupported !== undefined) {
    const message = `${unsupported[0]} cannot be set to this value while the cluster is running`
    const hint = 'flotilla config show lists the dynamic settings; stores on an older release may support fewer'
    done(undefined, errorValue('INVALID_ARGUMENT', message, { hint }))
    return
  }
  const author = by === undefined ? {} : { by }
  context.propose({ kind: 'configure', settings, expectedVersion, ...author, atMs: context.wallMs }, (result) => {
    if (result?.kind === 'refused') {
      done(
        undefined,
        errorValue('OPERATOR_CONFLICT', result.message, { hint: 'read the settings again, then retry the change' }),
      )
    } else if (result?.kind !== 'configured') {
      done(undefined, timeout('the placement driver lost leadership: the settings may have been changed', 'unknown'))
    } else context.spread((unreached) => done({ ...settingsDocument(context), unreached }, undefined))
  })
}
