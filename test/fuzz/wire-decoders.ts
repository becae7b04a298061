/**
 * The decoders of what crosses a wire: frames, messages, requests, replies, the broker's protocol. See `decoder.ts` for
 * what an item says.
 */
import * as fc from 'fast-check'
import { parseConnectOptions } from '../../src/broker/connect-options.ts'
import { ProtocolParser } from '../../src/broker/parser.ts'
import {
  decodeAnnouncement,
  decodeBeacon,
  decodeChanges,
  decodeRaftMessage,
  decodeReply,
  decodeRequest,
  decodeSnapshotItem,
  decodeSupportItem,
  decodeTraceNote,
  encodeAnnouncement,
  encodeBeacon,
  encodeChange,
  encodeRaftMessage,
  encodeReply,
  encodeRequest,
  encodeSnapshotItem,
  encodeSupportItem,
  encodeTraceNote,
  withTrace,
} from '../../src/protocol/index.ts'
import { decodeOutcome, encodeOutcome } from '../../src/protocol/messages/execute.ts'
import { decodeMembershipChange, encodeMembershipChange } from '../../src/raft/membership-codec.ts'
import { Assembly, AssemblyBudget } from '../../src/transport/assembly.ts'
import { FRAME_VERSION, FrameReader, FrameWriter, readFrame } from '../../src/transport/frame.ts'
import { MsgpackReader } from '../../src/transport/msgpack-reader.ts'
import {
  change,
  coldReply,
  coldRequest,
  hotReply,
  hotRequest,
  life,
  membership,
  message,
  snapshotMessage,
  supportItem,
} from '../support/builders/protocol-arbitraries.ts'
import { bytesOf, type Decoder, textOf } from './decoder.ts'

const SAMPLES = { seed: 11, numRuns: 40 }

async function samples<T>(arbitrary: fc.Arbitrary<T>, encode: (value: T) => Uint8Array): Promise<Uint8Array[]> {
  return (await fc.sample(arbitrary, SAMPLES)).map(encode)
}

const BODY = Buffer.from('a body')
const TRACE = { traceId: '4bf92f3577b34da6a3ce929d0e0e4736', spanId: '00f067aa0ba902b7' }

function frames(): Uint8Array[] {
  const writer = new FrameWriter()
  const header = [FRAME_VERSION, 's1', 'incarnation', 77, 78, 1000, 2000]
  const entries = [
    [],
    [0, BODY],
    [1, 5, 3000, BODY, 0, BODY],
    [2, 5, BODY],
    [3, 0, 1, 0, 20, BODY],
    [4, 0, 1, 6, BODY],
    [5],
    [6, 1],
  ]
  const both = writer.writeBoth([...header, 0, BODY], [...header, 1, 5, 3000, BODY])
  return [...entries.map((entry) => Buffer.from(writer.write([...header, ...entry]))), both]
}

const reader = new FrameReader()

/** One frame, or two behind each other. */
function acceptFrame(bytes: Uint8Array): boolean {
  let end = reader.readAt(bytes, 0)
  let found = reader.count
  if (end > 0) assemble()
  if (end > 0 && end < bytes.length) {
    end = reader.readAt(bytes, end)
    found += reader.count
    if (end > 0) assemble()
  }
  const isFrame = end > 0 && end === bytes.length
  const entries = readFrame(bytes)
  if (isFrame !== (entries !== undefined) || (isFrame && entries?.length !== found))
    throw new Error('the two readers of a frame disagree')
  return isFrame
}

function assemble(): void {
  const budget = new AssemblyBudget()
  const assembly = new Assembly(budget)
  reader.kinds.slice(0, reader.count).forEach((kind, i) => {
    const [whole = 0, id = 0, place = 0, body = BODY] = [
      reader.messageKinds[i],
      reader.ids[i],
      reader.sizesOrOffsets[i],
      reader.bodies[i],
    ]
    if (kind === 3) assembly.begin(whole, id, 0, place, body, 0)
    else if (kind === 4) assembly.add(whole, id, place, body, 0)
  })
  assembly.drop()
  if (budget.bytes !== 0) throw new Error(`the budget of assemblies leaks ${budget.bytes} bytes`)
}

const BROKER_LIMITS = { controlLineBytesMax: 4096, payloadBytesMax: 16 * 1024 }
const CONNECT_DEFAULTS = {
  verbose: false,
  pedantic: false,
  echo: true,
  headers: false,
  noResponders: false,
  protocol: 0,
  user: undefined,
  password: undefined,
  token: undefined,
  name: undefined,
}

/** Feeds the same bytes whole and byte by byte: both must say the same. */
function parseBroker(bytes: Uint8Array): boolean {
  const whole = brokerOperations(bytes, bytes.length)
  const pieces = brokerOperations(bytes, 1 + (bytes.length % 7))
  if (whole.join('\n') !== pieces.join('\n')) throw new Error('the protocol parser depends on how bytes are cut')
  return whole.length > 0 && !whole.some((operation) => operation.startsWith('violation'))
}

function brokerOperations(bytes: Uint8Array, step: number): string[] {
  const seen: string[] = []
  const parser = new ProtocolParser(
    {
      connect: (json) => seen.push(`connect ${json}`),
      ping: () => seen.push('ping'),
      pong: () => seen.push('pong'),
      subscribe: (subject, queue, sid) => seen.push(`sub ${subject} ${queue} ${sid}`),
      unsubscribe: (sid, max) => seen.push(`unsub ${sid} ${max}`),
      publish: (subject, reply, headerBytes, data, start, end) =>
        seen.push(`pub ${subject} ${reply} ${headerBytes} ${data.toString('latin1', start, end)}`),
      violation: (error) => seen.push(`violation ${error}`),
    },
    BROKER_LIMITS,
  )
  for (let at = 0; at < bytes.length; at += Math.max(1, step))
    parser.feed(Buffer.from(bytes.subarray(at, at + Math.max(1, step))))
  return seen
}

const IN_REQUESTS = [
  'src/protocol/request-extensions.ts#readExtensions',
  'src/protocol/encoding/field-reader.ts#FieldReader',
]
const IN_REPLIES = [
  'src/protocol/errors/error-codec.ts#readError',
  'src/protocol/messages/heartbeat.ts#readSettingList',
  'src/protocol/kv/kv-result-codec.ts#readKvResult',
  'src/protocol/kv/item-codec.ts#readItems',
  'src/protocol/kv/item-codec.ts#readTtls',
]

export const WIRE_DECODERS: readonly Decoder[] = [
  {
    name: 'frame',
    covers: [
      'src/transport/frame.ts#FrameReader',
      'src/transport/frame.ts#readFrame',
      'src/transport/msgpack-reader.ts#MsgpackReader',
      'src/transport/assembly.ts#Assembly',
    ],
    decode: acceptFrame,
    seeds: frames(),
    // A first fragment reserves what it announces, which the budget of the transport limits.
    reservedBytes: 128 * 1024 * 1024,
  },
  {
    name: 'msgpack reader',
    covers: [],
    decode: (bytes) => {
      const values = new MsgpackReader()
      values.open(bytes)
      const count = values.array()
      for (let i = 0; i < count && !values.failed; i++) {
        if (i % 3 === 0) values.uint()
        else if (i % 3 === 1) values.text(64)
        else values.bin()
      }
      return !values.failed && values.atEnd
    },
    seeds: [Uint8Array.of(0x90), Uint8Array.of(0x93, 0x05, 0xa2, 0x61, 0x62, 0xc4, 0x01, 0x07)],
  },
  {
    name: 'machine command',
    covers: [],
    decode: (bytes) => decodeRequest(bytes).ok,
    seeds: [undefined, { key: 'order', fingerprint: 7, askedMs: 9 }].map((once) =>
      encodeRequest({
        kind: 'execute',
        shard: 2,
        rangeEpoch: 1,
        machine: 'stock',
        key: 'a/b',
        command: '{}',
        namespaceBytes: 2,
        prefixes: ['a'],
        timeoutMs: 100,
        once,
        tokenName: once && 'shop',
      }),
    ),
  },
  {
    name: 'machine outcome',
    covers: ['src/protocol/messages/execute.ts#decodeOutcome'],
    decode: (bytes) => decodeOutcome(bytes) !== undefined,
    seeds: [
      encodeOutcome({ kind: 'result', json: '{"left":1}' }),
      encodeOutcome(
        { kind: 'failure', code: 'COMMAND_REJECTED', message: 'sold out', applicationCode: 'X', detailsJson: '1' },
        7,
      ),
      encodeOutcome({ kind: 'late', clockMs: 5 }),
    ],
  },
  {
    name: 'changes',
    covers: ['src/protocol/watch/change-codec.ts#decodeChanges'],
    decode: (bytes) => decodeChanges(bytes) !== undefined,
    seeds: await samples(fc.array(change, { maxLength: 4 }), (changes) => Buffer.concat(changes.map(encodeChange))),
  },
  {
    name: 'raft message',
    covers: ['src/protocol/replication/raft-codec.ts#decodeRaftMessage'],
    decode: (bytes) => decodeRaftMessage(bytes).ok,
    seeds: [
      ...(await samples(message, (value) => encodeRaftMessage(7, value))),
      ...(await samples(membership, (value) => encodeRaftMessage(7, snapshotMessage(value)))),
    ],
  },
  {
    name: 'membership change',
    covers: ['src/raft/membership-codec.ts#decodeMembershipChange'],
    decode: (bytes) => decodeMembershipChange(bytes).ok,
    seeds: [
      encodeMembershipChange({ transition: 'auto', operations: [], context: new Uint8Array(0) }),
      encodeMembershipChange({
        transition: 'joint-explicit',
        operations: [
          { kind: 'add-voter', replica: 4 },
          { kind: 'remove', replica: 2 ** 40 },
        ],
        context: BODY,
      }),
    ],
  },
  {
    name: 'request',
    covers: ['src/protocol/request-codec.ts#decodeRequest', ...IN_REQUESTS],
    decode: (bytes) => decodeRequest(bytes).ok,
    seeds: [
      ...(await samples(hotRequest, encodeRequest)),
      ...(await samples(coldRequest, encodeRequest)),
      ...(await samples(hotRequest, (request) => encodeRequest(withTrace(request, TRACE)))),
    ],
  },
  {
    name: 'trace note',
    covers: [
      'src/protocol/replication/trace-note-codec.ts#decodeTraceNote',
      'src/protocol/encoding/trace-context-codec.ts#readTraceContext',
    ],
    decode: (bytes) => decodeTraceNote(bytes) !== undefined,
    seeds: [encodeTraceNote({ group: 2, index: 3, term: 4, context: TRACE })],
  },
  {
    name: 'word of a store',
    covers: [
      'src/protocol/cluster/store-instance.ts#decodeAnnouncement',
      'src/protocol/cluster/store-instance.ts#readInstance',
    ],
    decode: (bytes) => decodeAnnouncement(bytes) !== undefined,
    seeds: await samples(life, encodeAnnouncement),
  },
  {
    name: 'beacon',
    covers: ['src/protocol/cluster/beacon.ts#decodeBeacon'],
    decode: (bytes) => decodeBeacon(bytes) !== undefined,
    seeds: await samples(life, ({ store: id, incarnation, session, generation: sequence, hasData: hasDriver }) => {
      const sender = { store: 's1', incarnation, session, sequence, identity: '0f', stage: 'data' } as const
      const cluster = { initialMembers: id, founders: [incarnation], members: [{ id, incarnation }], hasDriver }
      return encodeBeacon({ replyTo: '@to-s1', beacon: { ...sender, ...cluster, isOutnumbered: false } })
    }),
  },
  {
    name: 'reply',
    covers: [
      'src/protocol/reply-codec.ts#decodeReply',
      'src/machine/kv/result-codec.ts#readWireResults',
      'src/machine/kv/result-codec.ts#readFailedIncrement',
      ...IN_REPLIES,
    ],
    decode: (bytes) => decodeReply(bytes).ok,
    seeds: [...(await samples(hotReply, encodeReply)), ...(await samples(coldReply, encodeReply))],
  },
  {
    name: 'snapshot item',
    covers: ['src/protocol/replication/snapshot-codec.ts#decodeSnapshotItem'],
    decode: (bytes) => decodeSnapshotItem(bytes) !== undefined,
    seeds: [
      encodeSnapshotItem({ kind: 'chunk', transfer: 9, sequence: 3, bytes: BODY }),
      encodeSnapshotItem({ kind: 'end', transfer: 9, chunks: 4 }),
      encodeSnapshotItem({ kind: 'acknowledged', transfer: 9, sequence: 3 }),
      encodeSnapshotItem({ kind: 'aborted', transfer: 9, reason: 'full' }),
    ],
  },
  {
    name: 'support item',
    covers: ['src/protocol/replication/support-codec.ts#decodeSupportItem'],
    decode: (bytes) => decodeSupportItem(bytes) !== undefined,
    seeds: await samples(supportItem, encodeSupportItem),
  },
  {
    name: 'broker protocol',
    covers: ['src/broker/parser.ts#ProtocolParser'],
    decode: parseBroker,
    seeds: [
      'CONNECT {"verbose":false}\r\nPING\r\n',
      'SUB a.b 1\r\nUNSUB 1 5\r\n',
      'SUB a.* queue 2\nPUB a.b reply 5\r\nhello\r\n',
      'HPUB a 12 14\r\nNATS/1.0\r\n\r\nhi\r\n',
      'ping\r\nPONG\r\n',
    ].map(bytesOf),
  },
  {
    name: 'broker CONNECT',
    covers: ['src/broker/connect-options.ts#parseConnectOptions'],
    decode: (bytes) => parseConnectOptions(textOf(bytes), CONNECT_DEFAULTS) !== undefined,
    seeds: ['{}', '{"verbose":true,"user":"u","pass":"p","protocol":1,"name":null}'].map(bytesOf),
  },
]
