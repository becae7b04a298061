/**
 * The decoders of what people and programs write: HTTP, configuration, recorded histories. See `decoder.ts` for what an
 * item says.
 */
import assert from 'node:assert/strict'
import { keyFromPathText } from '../../shard-map/index.ts'
import { decodeTextFile, parseTraceParent } from '../../src/base/index.ts'
import { jsonElements, jsonMembers, parseExactJson, parseJson } from '../../src/base/json-source.ts'
import { parseListen } from '../../src/config/address.ts'
import type { StartedWith } from '../../src/config/effective.ts'
import { readFileLayer } from '../../src/config/file-layer.ts'
import { loadConfig } from '../../src/config/load.ts'
import { planPatch } from '../../src/config/patch.ts'
import { environmentName, readEnvironmentLayer, readFlagLayer } from '../../src/config/text-layer.ts'
import { parseBytes, parseDurationMs, parsePercent } from '../../src/config/units.ts'
import { decodeDefinition } from '../../src/executor/coordination/queue/schedules.ts'
import { parseQuery } from '../../src/features/audit/store/documents.ts'
import { AuditTable } from '../../src/features/audit/store/table.ts'
import { decodeCursor, encodeCursor } from '../../src/gateway/encoding/cursor.ts'
import { decodeDocument, encodeMsgpack } from '../../src/gateway/encoding/document.ts'
import { base64Decode, base64UrlDecode, percentDecode } from '../../src/gateway/encoding/percent.ts'
import { Query } from '../../src/gateway/http/query.ts'
import { parseRevisions, parseTimeoutMs, preferredType } from '../../src/gateway/http/request-headers.ts'
import { parseTarget } from '../../src/gateway/http/target.ts'
import { parseCalls } from '../../src/gateway/routes/calls/calls.ts'
import { decodeEventCursor } from '../../src/gateway/routes/diagnostics/event-cursor.ts'
import { parseBatch } from '../../src/gateway/routes/kv/batch.ts'
import { parseConditions } from '../../src/gateway/routes/kv/conditions.ts'
import { parseTransaction } from '../../src/gateway/routes/kv/txn.ts'
import { encodeResults, ResultReader } from '../../src/protocol/calls/index.ts'
import { decodeReceipt } from '../../src/protocol/coordination/index.ts'
import { decodeDetails, encodeDetails } from '../../src/protocol/coordination/job-details.ts'
import { decodeLock, encodeLock } from '../../src/protocol/coordination/lock-value.ts'
import { FlotillaError } from '../../src/protocol/index.ts'
import { parseDefinition } from '../../src/recipes/collection/definition.ts'
import { decodeGroup, parseProgress } from '../../src/recipes/collection/groups.ts'
import { Layout } from '../../src/recipes/collection/layout.ts'
import { parseExact, parseRecord, recordText } from '../../src/recipes/collection/record-json.ts'
import { parseKept, withInputs, withPatches } from '../../src/recipes/queue/kept-defaults.ts'
import { decodeSnapshotId, encodeSnapshotId } from '../../src/router/read-snapshots/snapshot-id.ts'
import { decodeToken, encodeToken } from '../../src/router/watch/watch-token.ts'
import { formatHistory, parseHistory } from '../../src/testing/index.ts'
import { parseBrokerAddress } from '../../src/transport/index.ts'
import { bytesOf, type Decoder, textOf } from './decoder.ts'

const isRefusal = (error: unknown): boolean => error instanceof FlotillaError && error.code !== 'INTERNAL'
const VALUE_BYTES_MAX = 1024 * 1024
const CURSOR_QUERY = 'GET /kv?prefix=a'

const LAYOUT = new Layout('c', 0)
const INDEX = { name: 'i', fields: ['a', 'b.c'], unique: false, generation: 'g', ready: true }
const RECORD = { a: -1.5, b: { c: 'x y' } }

const WATCHED = { start: 'a', end: 'z' }

const BATCH = {
  atomic: true,
  ops: [
    { op: 'put', key: 'a', value: 'b', ifAbsent: true },
    { op: 'put', key: 'YQ==', keyEncoding: 'base64', value: 'Yg==', encoding: 'base64' },
    { op: 'delete', key: 'a', ifRevision: 5 },
    { op: 'get', key: 'a' },
  ],
}

const AUDIT_SUBJECT = { id: 'e1', start: 'a', end: null, address: '127.0.0.1', requestId: 'r1', deleted: 3 }
const AUDIT_ENTRY = {
  ...AUDIT_SUBJECT,
  ...{ type: 'range_deleted', isInferred: false, token: null, state: null, retryId: 'k' },
  ...{ version: 1, store: 's1', startedMs: 5, endedMs: 9, unresolved: 0 },
}
const AUDIT_QUERIES = [
  { contents: { format: 1, discardedMs: 0, entries: [AUDIT_ENTRY] }, after: { instance: '', sequence: 0 } },
  { restore: { ...AUDIT_SUBJECT, phase: 'started', elapsedMs: 0 } },
  { types: ['range_deleted'], stores: [], sinceMs: 0, limit: 10 },
]

const YAML = [
  'cluster: { id: dev, bootstrap: { stores: [s1, s2, s3], replicas: 3 } }',
  'store: { id: s1, dir: ./data/s1, labels: { zone: z1 } }',
  'transport:\n  servers: [nats://127.0.0.1:4222]\n  embedded: auto\nraft: { tickMs: 50 }',
  'a: &x [1, 2]\nb: *x\nstorage: { segmentBytes: 64MiB }',
  '{"store": {"id": "s1"}}',
]

function useQuery(text: string): boolean {
  const query = new Query(text)
  for (const name of ['prefix', 'limit', 'wait', 'reverse']) {
    query.bytes(name)
    query.bound(name)
    query.text(name)
  }
  query.boolean('reverse')
  query.count('limit', 1000)
  query.durationMs('wait', 60_000)
  query.consistency()
  return true
}

const STARTED = started()

function started(): StartedWith {
  const loaded = loadConfig({ env: {} })
  if (!loaded.ok) throw new Error('the defaults are no configuration')
  return loaded
}

/** Lines of `name=value`, as in an environment or after `--set`. */
function pairs(bytes: Uint8Array): Record<string, string> {
  const found: Record<string, string> = {}
  for (const line of textOf(bytes).split('\n')) {
    const mark = line.indexOf('=')
    if (mark > 0) found[line.slice(0, mark)] = line.slice(mark + 1)
  }
  return found
}

export const TEXT_DECODERS: readonly Decoder[] = [
  {
    name: 'value of a lock',
    covers: ['src/protocol/coordination/lock-value.ts#decodeLock'],
    decode: (bytes) => decodeLock(bytes) !== undefined,
    seeds: [encodeLock({ holder: 'worker 1', id: 'a/1' }), encodeLock({ holder: undefined, id: '' })].map(bytesOf),
  },
  {
    name: 'receipt of a job',
    covers: ['src/protocol/coordination/queue-layout.ts#decodeReceipt'],
    decode: (bytes) => decodeReceipt(textOf(bytes)) !== undefined,
    seeds: ['1.2.3.0', '17.220000000000001.220000000000009.4294967295'].map(bytesOf),
  },
  {
    name: 'details of a job',
    covers: ['src/protocol/coordination/job-details.ts#decodeDetails'],
    decode: (bytes) => decodeDetails(Buffer.from(bytes).toString('latin1')) !== undefined,
    seeds: [encodeDetails({ lastError: 'GET /a', failedAt: 1, scheduledAt: 2, defaults: '[]' })].map(bytesOf),
  },
  {
    name: 'kept defaults of a job',
    covers: ['src/recipes/queue/kept-defaults.ts#parseKept'],
    decode(bytes) {
      const { inputs, patches } = parseKept(textOf(bytes))
      withPatches(withInputs({ rows: [{}] }, inputs), patches)
      return inputs.length > 0
    },
    seeds: [
      JSON.stringify({
        inputs: [[[['rows', '0', 'at'], '\0Date 1800000000000']], [[['meta', 'serial'], '\0BigInt 7']]],
        patches: [{ at: ['id'], fingerprint: 0, parts: [[[], 'b']] }],
      }),
    ].map(bytesOf),
  },
  {
    name: 'definition of a schedule',
    covers: ['src/executor/coordination/queue/schedules.ts#decodeDefinition'],
    decode: (bytes) => decodeDefinition(bytes) !== undefined,
    seeds: ['{"cron":"0 2 * * *","timeZone":"Europe/Oslo","nextAt":1800000000000,"lastAt":0}'].map(bytesOf),
  },
  {
    name: 'definition of a collection',
    covers: ['src/recipes/collection/definition.ts#parseDefinition'],
    decode: (bytes) =>
      parseDefinition(bytes, 'c').indexes.every((index) => !LAYOUT.keysOf(index, 'id', RECORD).includes('')),
    seeds: [bytesOf(JSON.stringify({ format: 1, indexes: [INDEX], dropped: ['old'] }))],
    allows: isRefusal,
  },
  {
    name: 'record of a collection',
    covers: ['parseRecord', 'parseText', 'parseExact'].map((name) => `src/recipes/collection/record-json.ts#${name}`),
    decode(bytes) {
      const [record, text = ''] = [parseRecord(bytes), recordText(bytes)]
      const [entries] = LAYOUT.entriesOf([INDEX], 'id', record, text)
      return record !== undefined && parseExact(text) !== undefined && Array.isArray(entries)
    },
    seeds: [
      bytesOf(JSON.stringify(RECORD)),
      bytesOf('{"a":1.50,"b":{"c":1e3}}'),
      bytesOf('{"a":true,"b":{"c":"\\ud800"}}'),
    ],
  },
  {
    name: 'group of a total',
    covers: ['src/recipes/collection/groups.ts#decodeGroup', 'src/recipes/collection/layout.ts#decodeField'],
    decode: (bytes) => decodeGroup(INDEX, textOf(bytes)) !== undefined,
    seeds: ['t10000000086400000000000!sa#20b!', 'nbff0000000000000!a!', 'b1!s~7e!'].map(bytesOf),
  },
  {
    name: 'position of a build',
    covers: ['src/recipes/collection/groups.ts#parseProgress'],
    decode: (bytes) => parseProgress(bytes).after !== undefined,
    seeds: [bytesOf('{"after":"u1","done":500}')],
  },
  {
    name: 'HTTP target',
    covers: ['src/gateway/http/target.ts#parseTarget'],
    decode: (bytes) => parseTarget(textOf(bytes)).kind === 'key',
    seeds: ['/kv/a%20b?x=1', '/kv64/YQ', 'http://host:80/kv/a', 'HTTPS://h/kv/?'].map(bytesOf),
  },
  {
    name: 'HTTP query',
    covers: ['src/gateway/http/query.ts#Query'],
    decode: (bytes) => useQuery(textOf(bytes)),
    seeds: ['prefix=a%2Fb&limit=10&reverse=true', 'wait=30s&consistency=stale', ''].map(bytesOf),
    allows: isRefusal,
  },
  {
    name: 'percent-encoding',
    covers: ['src/gateway/encoding/percent.ts#percentDecode', 'shard-map/key.ts#keyFromPathText'],
    decode: (bytes) => {
      keyFromPathText(textOf(bytes))
      return percentDecode(textOf(bytes)) !== undefined
    },
    seeds: ['a%20b%ff', '%%'.slice(2), 'plain'].map(bytesOf),
  },
  {
    name: 'base64',
    covers: ['src/gateway/encoding/percent.ts#base64UrlDecode', 'src/gateway/encoding/percent.ts#base64Decode'],
    decode: (bytes) => {
      base64Decode(textOf(bytes))
      return base64UrlDecode(textOf(bytes)) !== undefined
    },
    seeds: ['YWJj', 'YQ==', '_-8'].map(bytesOf),
  },
  {
    name: 'HTTP conditions',
    covers: ['src/gateway/routes/kv/conditions.ts#parseConditions'],
    decode: (bytes) => {
      const [ifMatch, ifNoneMatch] = textOf(bytes).split('\n')
      return parseConditions(ifMatch === '' ? undefined : ifMatch, ifNoneMatch).kind !== 'none'
    },
    seeds: ['"42"', '*', '\n*'].map(bytesOf),
    allows: isRefusal,
  },
  {
    name: 'HTTP headers',
    covers: ['src/gateway/http/request-headers.ts#parseTimeoutMs', 'src/base/trace-parent.ts#parseTraceParent'],
    decode: (bytes) => {
      const text = textOf(bytes)
      parseTraceParent(text)
      preferredType(text, ['application/json', 'text/csv'])
      return parseTimeoutMs(text) > 0
    },
    seeds: ['5000', '60000'].map(bytesOf),
    allows: isRefusal,
  },
  {
    name: 'Flotilla-Revisions',
    covers: ['src/gateway/http/request-headers.ts#parseRevisions'],
    decode: (bytes) => String(parseRevisions(textOf(bytes))) === textOf(bytes),
    seeds: ['true', 'false'].map(bytesOf),
    allows: isRefusal,
  },
  {
    name: 'batch body in JSON',
    covers: [
      'src/gateway/encoding/document.ts#decodeDocument',
      'src/gateway/encoding/document.ts#decodeJsonText',
      'src/gateway/encoding/document-shape.ts#checkJsonShape',
      'src/gateway/routes/kv/batch.ts#parseBatch',
    ],
    decode: (bytes) => parseBatch(decodeDocument(bytes, 'json'), VALUE_BYTES_MAX).operations.length >= 0,
    seeds: [bytesOf(JSON.stringify(BATCH)), bytesOf('{"ops":[]}')],
    allows: isRefusal,
  },
  {
    name: 'source text of JSON members',
    covers: ['src/base/json-source.ts#parseJson', 'src/base/json-source.ts#parseExactJson'],
    decode: (bytes) => {
      const text = textOf(bytes)
      const members = [...jsonMembers(text)]
      const elements = [...jsonElements(text)].map((element) => parseJson(element.text))
      const parsed = parseJson(text)
      if (Array.isArray(parsed)) assert.deepEqual(elements, parsed)
      if (parsed === undefined || !text.trimStart().startsWith('{')) return false
      assert.deepEqual(Object.fromEntries(members.map((member) => [member.name, parseJson(member.text)])), parsed)
      return parseExactJson(text) !== undefined
    },
    seeds: [bytesOf('{"id":"a\\"}", "value" : {"n":[19.90,{}]},"from":9007199254740993,"to":null}')],
  },
  {
    name: 'list of calls',
    covers: ['src/gateway/routes/calls/calls.ts#parseCalls'],
    decode: (bytes) => parseCalls(decodeDocument(bytes, 'msgpack')).calls.length > 0,
    seeds: [encodeMsgpack({ calls: [['PUT', '/kv/a', 5000, { 'if-match': '*' }, bytesOf('v'), 1]], holdMs: 250 })],
    allows: isRefusal,
  },
  {
    name: 'results of calls',
    covers: ['src/protocol/calls/results.ts#ResultReader'],
    decode: (bytes) => new ResultReader().feed(bytes) !== undefined,
    seeds: [encodeResults([{ position: 0, status: 200, revision: 7, headers: { a: 'b' }, body: bytesOf('v') }])],
  },
  {
    name: 'batch body in MessagePack',
    covers: [
      'src/gateway/encoding/document-shape.ts#decodeBoundedMsgpack',
      'src/machine/msgpack-decoder.ts#decodeMsgpack',
    ],
    decode: (bytes) => parseBatch(decodeDocument(bytes, 'msgpack'), VALUE_BYTES_MAX).operations.length >= 0,
    seeds: [
      encodeMsgpack(BATCH),
      encodeMsgpack({ ops: [{ op: 'put', key: Buffer.from('a'), value: Buffer.from('b') }] }),
    ],
    allows: isRefusal,
  },
  {
    name: 'transaction body',
    covers: ['src/gateway/routes/kv/txn.ts#parseTransaction'],
    decode: (bytes) => parseTransaction(decodeDocument(bytes, 'json'), VALUE_BYTES_MAX).conditions.length >= 0,
    seeds: [
      {
        if: [
          { key: 'a', revision: 1 },
          { key: 'b', value: 'x' },
          { prefix: 'c', holds: [{ key: 'c1', revision: 2 }] },
        ],
        then: BATCH.ops,
        else: [],
      },
      { then: [] },
    ].map((document) => bytesOf(JSON.stringify(document))),
    allows: isRefusal,
  },
  {
    name: 'cursor',
    covers: ['src/gateway/encoding/cursor.ts#decodeCursor'],
    decode: (bytes) => decodeCursor(CURSOR_QUERY, textOf(bytes)).length >= 0,
    seeds: ['', 'apple', '\u0000\u00ff'].map((position) => bytesOf(encodeCursor(CURSOR_QUERY, position))),
    allows: isRefusal,
  },
  {
    name: 'cursor of an event list',
    covers: ['src/gateway/routes/diagnostics/event-cursor.ts#decodeEventCursor'],
    decode: (bytes) => Array.isArray(decodeEventCursor(encodeCursor('events', textOf(bytes))).stores),
    seeds: ['{"stores":[]}', '{"stores":[["s1","a-1"]],"record":{"ts":"2026","id":"r"}}'].map((text) => bytesOf(text)),
    allows: isRefusal,
  },
  {
    name: 'token of a watch',
    covers: ['src/router/watch/watch-token.ts#decodeToken'],
    decode: (bytes) => decodeToken(WATCHED, textOf(bytes)) !== undefined,
    seeds: [
      [{ start: 'a', revision: -1 }],
      [
        { start: 'a', revision: 300 },
        { start: 'apple', revision: 0 },
        { start: 'apply', revision: 70_000 },
      ],
    ].map((positions) => bytesOf(encodeToken(WATCHED, positions))),
  },
  {
    name: 'id of pinned views',
    covers: ['src/router/read-snapshots/snapshot-id.ts#decodeSnapshotId'],
    decode: (bytes) => decodeSnapshotId(textOf(bytes)) !== undefined,
    seeds: [
      [{ store: 's1', view: 5 }],
      [
        { store: 's1', view: 2 ** 52 },
        { store: 'store-of-zone-a', view: 0 },
      ],
    ].map((views) => bytesOf(encodeSnapshotId(views))),
  },
  {
    name: 'text file',
    covers: ['src/base/text-file.ts#decodeTextFile'],
    decode: (bytes) => decodeTextFile(bytes).ok,
    seeds: [
      bytesOf('store:\n  id: s1\n'),
      Buffer.from('\ufeffstraße\r\n\ufffd'),
      Buffer.from('\ufeffstraße\r\n', 'utf16le'),
      Buffer.from('straße', 'utf16le').swap16(),
    ],
  },
  {
    name: 'configuration file',
    covers: ['src/config/file-layer.ts#readFileLayer'],
    decode: (bytes) => readFileLayer(textOf(bytes), 'flotilla.yaml').errors.length === 0,
    seeds: [YAML[0], YAML[1], YAML[2]].map((text) => bytesOf(text ?? '')),
    // A document tree with places of all its nodes.
    bytesPerByteMax: 4000,
  },
  {
    name: 'configuration environment',
    covers: ['src/config/text-layer.ts#readEnvironmentLayer'],
    decode: (bytes) => {
      const env = pairs(bytes)
      return loadConfig({ env }).ok && readEnvironmentLayer(env).errors.length === 0
    },
    seeds: [bytesOf(`${environmentName('raft.tickMs')}=50\n${environmentName('store.id')}=s1`)],
    bytesPerByteMax: 4000,
  },
  {
    name: 'configuration flags',
    covers: ['src/config/text-layer.ts#readFlagLayer', 'src/config/load.ts#loadConfig'],
    decode: (bytes) => {
      const flags = pairs(bytes)
      return loadConfig({ env: {}, flags }).ok && readFlagLayer(flags).errors.length === 0
    },
    seeds: [bytesOf('raft.tickMs=50\nstore.id=s1\nstorage.segmentBytes=64MiB')],
    bytesPerByteMax: 4000,
  },
  {
    name: 'configuration patch',
    covers: ['src/config/effective.ts#parseSetting'],
    decode: (bytes) => planPatch(STARTED, new Map(), decodeDocument(bytes, 'json')).ok,
    allows: isRefusal,
    seeds: [bytesOf('{"placement":{"downAfter":"9s","split":{"bytes":5e8}},"gateway":{"limits":null}}')],
    bytesPerByteMax: 4000,
  },
  {
    name: 'audit log query',
    covers: ['src/features/audit/store/documents.ts#parseQuery'],
    decode: (bytes) => {
      const query = parseQuery(decodeDocument(bytes, 'json'))
      if (query !== undefined && 'contents' in query) new AuditTable().merge(query.contents)
      return query !== undefined
    },
    allows: isRefusal,
    seeds: AUDIT_QUERIES.map((query) => bytesOf(JSON.stringify(query))),
    bytesPerByteMax: 4000,
  },
  {
    name: 'addresses and units',
    covers: [
      'src/config/address.ts#parseListen',
      'src/config/units.ts#parseBytes',
      'src/config/units.ts#parseDurationMs',
      'src/config/units.ts#parsePercent',
      'src/transport/nats/broker-address.ts#parseBrokerAddress',
    ],
    decode: (bytes) => {
      const text = textOf(bytes)
      if (typeof parseBrokerAddress(text) !== 'string') return true
      const values = [parseListen(text), parseBytes(text), parseDurationMs(text), parsePercent(text)]
      return values.some((value) => value !== undefined)
    },
    seeds: ['127.0.0.1:8080', '[::1]:80', '64MiB', '5m', '12.5%'].map(bytesOf),
  },
  {
    name: 'recorded history',
    covers: ['src/testing/check/history-lines.ts#parseHistory'],
    decode: (bytes) => parseHistory(textOf(bytes)).kind === 'history',
    seeds: [
      bytesOf(
        formatHistory([
          {
            client: 'c',
            key: 'k',
            action: { kind: 'put', value: 'v', condition: { kind: 'revision', revision: 4 } },
            calledMs: 1,
            returnedMs: 2,
            outcome: { kind: 'written', revision: 5 },
          },
        ]),
      ),
    ],
  },
]
