/**
 * Admin requests that gateways forward to the placement driver. The response is a JSON body of the public API, which
 * routers pass through unchanged.
 */
import { type HandRequest, SCHEDULERS } from '../../../shard-map/index.ts'
import { LIMITS } from '../../base/index.ts'
import type { JsonValue } from '../../machine/index.ts'
import {
  choice,
  count,
  dictionary,
  element,
  type Field,
  flag,
  handWritten,
  json,
  key,
  list,
  nested,
  nullable,
  optional,
  orNull,
  pair,
  record,
  text,
  type ValueOf,
  variants,
} from '../encoding/fields.ts'
import { errorToPlain, readError } from '../errors/error-codec.ts'
import type { ErrorValue } from '../errors/errors.ts'
import { reply, request } from './declare.ts'
import { readSettingList } from './heartbeat.ts'

const manualOperator: Field<HandRequest> = variants('kind', {
  move: { shard: count, from: text, to: text },
  'add-replica': { shard: count, store: text, role: choice(['voter', 'learner']) },
  'remove-replica': { shard: count, store: text },
  'transfer-leader': { shard: count, store: text },
  split: { shard: count, key: optional(key), policy: optional(choice(['size', 'load'])) },
  merge: { shard: count, with: optional(count) },
  promote: { shard: count, store: text },
})

const operateRequest = variants('what', {
  start: { request: nested(manualOperator), dryRun: flag },
  'list-operators': {},
  'show-operator': { operator: text },
  'cancel-operator': { operator: text },
  drain: { store: text, dryRun: flag },
  decommission: { store: text, dryRun: flag },
  /** Returns a draining or decommissioning store to service. */
  recommission: { store: text, dryRun: flag },
  'register-store': { store: text, address: text, labels: dictionary(list(pair(text, text), 2)) },
  'forget-store': { store: text },
  /** null removes a label. */
  'label-store': { store: text, labels: dictionary(list(nested(pair(text, nullable(text))))) },
  rebalance: { dryRun: flag },
  'list-schedulers': {},
  /** An undefined `seconds` resumes the scheduler. */
  'pause-scheduler': { scheduler: choice(SCHEDULERS), seconds: orNull(count) },
  'explain-shard': { shard: count },
  'explain-store': { store: text },
  hot: {},
  /** Returns the cluster settings by dotted name, with their version. */
  'show-settings': {},
  /** Changes validated settings; null removes one. Returns when all live stores have acknowledged or timed out. */
  configure: {
    settings: element<readonly (readonly [name: string, value: JsonValue])[]>((fields) =>
      readSettingList(fields, LIMITS.settingsPerChangeMax),
    ),
    /** If the settings have another version, the request fails with OPERATOR_CONFLICT. */
    expectedVersion: optional(count),
    /** The author, for the history. */
    by: optional(text),
  },
  'heat-map': {},
  /** Returns recent settings changes and their authors. */
  'settings-history': {},
  /** Flushes one shard or the whole cluster. `compact` also truncates the shard's log. */
  snapshot: { shard: orNull(count), dryRun: flag },
  compact: { shard: count, dryRun: flag },
  /** Used by followers of group 1 to copy the heat map steps after `after`. */
  'heat-steps': { after: count },
  /** Returns the confirmed differences between replicas. */
  'show-consistency': {},
  /** With `hold`, the stores keep their views if the replicas differ. */
  'start-comparison': { shard: count, hold: flag },
  'show-comparison': { comparison: text },
  'release-comparison': { comparison: text },
})
export type OperateRequest = ValueOf<typeof operateRequest>

/** An error here is the driver's final rejection, as opposed to a routing error that the router may retry. */
export type OperateResponse =
  { readonly ok: true; readonly document: unknown } | { readonly ok: false; readonly error: ErrorValue }

const operateResponse = handWritten<OperateResponse>(
  (response) => (response.ok ? [true, response.document] : [false, errorToPlain(response.error)]),
  (fields) =>
    fields.flag() ? { ok: true, document: json.read(fields) } : { ok: false, error: fields.nested(readError) },
)

export const OPERATE = request('operate', {
  code: 18,
  target: 'driver',
  fields: record({ request: operateRequest }),
  replies: [reply('operate', { code: 14, fields: record({ answer: operateResponse }) })],
})
