/** Parses and validates the flags of `bench run` and `bench clean`. */
import { durationToMs, LIMITS } from '../../src/base/index.ts'
import type { HttpEndpoint } from '../http/index.ts'
import {
  KEY_COUNT_MAX,
  KEY_DISTRIBUTIONS,
  KEY_LAYOUTS,
  KEY_PREFIX_PATTERN,
  type KeyDistribution,
  type KeyLayout,
  type TransactionShape,
  VALUE_BYTES_MIN,
  type ValueKind,
} from '../load/index.ts'

export const TARGETS = ['flotilla-http', 'flotilla-native', 'etcd-grpc', 'etcd-http', 'jetstream'] as const
export type TargetName = (typeof TARGETS)[number]

export const WORKLOADS = ['put', 'get', 'mix'] as const
/** The workload names of `compare`: key count, cross-shard, and hot key. */
const TRANSACTIONS = /^txn-([1-9]\d{0,2})(-shards)?(-hot)?$/
export const TRANSACTIONS_FORM = 'txn-KEYS[-shards][-hot]'

export const DEFAULT_ENDPOINTS: Readonly<Record<TargetName, string>> = {
  'flotilla-http': '127.0.0.1:8080,127.0.0.1:8081,127.0.0.1:8082',
  'flotilla-native': 'nats://127.0.0.1:4222',
  'etcd-grpc': '127.0.0.1:2379',
  'etcd-http': '127.0.0.1:2379',
  jetstream: 'nats://127.0.0.1:4222',
}

export const JETSTREAM_BUCKET = 'bench'

/** The unparsed flags that locate the benchmark's keys. */
export interface ClusterFlags {
  readonly target: string
  readonly endpoints?: string
  readonly keyPrefix: string
  readonly timeout: string
  readonly token?: string
}

/** The unparsed flags of `run`. */
export interface RunFlags extends ClusterFlags {
  readonly workload: string
  readonly readRatio: string
  readonly connections: string
  readonly rate?: string
  readonly duration: string
  readonly warmUp: string
  readonly valueBytes: string
  readonly values: ValueKind
  readonly keys: string
  readonly distribution: string
  readonly keyLayout: string
  readonly seed: string
  readonly leaders: boolean
  readonly preload: boolean
  readonly json?: string
}

export interface ClusterOptions {
  readonly target: TargetName
  readonly endpoints: readonly string[]
  readonly keyPrefix: string
  readonly timeoutMs: number
  readonly token: string | undefined
}

/** These do not affect the measurement, and are not part of the JSON report. */
export interface SafetyOptions {
  readonly clean: boolean
  readonly yes: boolean
}

export interface RunOptions extends ClusterOptions {
  readonly readRatio: number
  /** Instead of single puts and gets. */
  readonly transaction: TransactionShape | undefined
  readonly lanes: number
  readonly ratePerSecond: number | undefined
  readonly durationMs: number
  readonly warmUpMs: number
  readonly valueBytes: number
  readonly values: ValueKind
  readonly keyCount: number
  readonly distribution: KeyDistribution
  readonly keyLayout: KeyLayout
  readonly seed: number
  /** Over HTTP, send every operation to the store that leads its key. */
  readonly leaders: boolean
  readonly preload: boolean
  readonly jsonFile: string | undefined
}

/** An invalid argument. The process exits with code 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

const LANES_MAX = 10_000
const RATE_MAX = 1_000_000
const DURATION_MS_MAX = 24 * 3_600_000

/** Throws UsageError with one sentence that names the flag. */
export function parseClusterFlags(flags: ClusterFlags): ClusterOptions {
  const target = oneOf('--target', flags.target, TARGETS)
  if (!KEY_PREFIX_PATTERN.test(flags.keyPrefix)) {
    throw new UsageError(`--key-prefix ${flags.keyPrefix} may only contain letters, digits, "_", "-" and "/"`)
  }
  // A line break would allow header injection.
  if (flags.token !== undefined && !/^[\x21-\x7e]+$/.test(flags.token.trim())) {
    throw new UsageError('--token may only contain printable ASCII without spaces')
  }
  return {
    target,
    endpoints: (flags.endpoints ?? DEFAULT_ENDPOINTS[target]).split(',').map((endpoint) => endpoint.trim()),
    keyPrefix: flags.keyPrefix,
    timeoutMs: durationMs('--timeout', flags.timeout, 1),
    token: flags.token?.trim(),
  }
}

/** Throws UsageError with one sentence that names the flag. */
export function parseRunFlags(flags: RunFlags): RunOptions {
  const { target, endpoints, keyPrefix, timeoutMs, token } = parseClusterFlags(flags)
  const transaction = transactionOf(flags, target)
  const workload = transaction === undefined ? workloadOf(flags.workload) : 'put'
  const ratio = decimal('--read-ratio', flags.readRatio, 0, 1)
  const readRatio = workload === 'put' ? 0 : workload === 'get' ? 1 : ratio
  return {
    target,
    endpoints,
    readRatio,
    transaction,
    lanes: whole('--connections', flags.connections, 1, LANES_MAX),
    ratePerSecond: flags.rate === undefined ? undefined : decimal('--rate', flags.rate, 0.1, RATE_MAX),
    durationMs: durationMs('--duration', flags.duration, 1),
    warmUpMs: durationMs('--warm-up', flags.warmUp, 0),
    valueBytes: whole('--value-bytes', flags.valueBytes, VALUE_BYTES_MIN, LIMITS.valueBytesMax),
    values: flags.values,
    keyCount: whole('--keys', flags.keys, 1, KEY_COUNT_MAX),
    distribution: oneOf('--distribution', flags.distribution, KEY_DISTRIBUTIONS),
    keyPrefix,
    keyLayout: oneOf('--key-layout', flags.keyLayout, KEY_LAYOUTS),
    seed: whole('--seed', flags.seed, 0, 2 ** 31 - 1),
    timeoutMs,
    token,
    leaders: flags.leaders,
    preload: flags.preload && (readRatio > 0 || transaction !== undefined),
    jsonFile: flags.json,
  }
}

function workloadOf(text: string): (typeof WORKLOADS)[number] {
  const workload = WORKLOADS.find((name) => name === text)
  if (workload !== undefined) return workload
  throw new UsageError(`--workload ${text} is not one of ${WORKLOADS.join(', ')}, ${TRANSACTIONS_FORM}`)
}

/** Undefined for other workloads. Rejects flags that transactions do not support. */
function transactionOf(flags: RunFlags, target: TargetName): TransactionShape | undefined {
  const [, keys, shards, hot] = TRANSACTIONS.exec(flags.workload) ?? []
  if (keys === undefined) return undefined
  const obstacles: readonly (readonly [boolean, string])[] = [
    [target === 'flotilla-native' || target === 'jetstream', `--target ${target}`],
    [flags.rate !== undefined, '--rate'],
    [flags.leaders, '--leaders'],
    [flags.token !== undefined, '--token'],
    [flags.distribution !== 'uniform', `--distribution ${flags.distribution}`],
  ]
  const [, obstacle] = obstacles.find(([isThere]) => isThere) ?? []
  if (obstacle !== undefined) throw new UsageError(`--workload ${flags.workload} does not work with ${obstacle}`)
  return { keys: Number(keys), place: shards === undefined ? 'one-shard' : 'several-shards', isHot: hot !== undefined }
}

/** `host:port`, `http://host:port` or `[::1]:port`. */
export function parseHttpEndpoint(text: string): HttpEndpoint {
  const match = /^(?:http:\/\/)?(\[[0-9A-Fa-f:.]+\]|[^/:\s]+):(\d{1,5})\/?$/.exec(text)
  const [, host, port] = match ?? []
  if (host === undefined || port === undefined || Number(port) < 1 || Number(port) > 65_535) {
    throw new UsageError(`the endpoint ${JSON.stringify(text)} is not host:port`)
  }
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(port) }
}

/** The URL of an endpoint in any form that `parseHttpEndpoint` accepts. */
export function httpUrl(endpoint: string): string {
  const { host, port } = parseHttpEndpoint(endpoint)
  return `http://${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** `500ms`, `10s`, `2m`, `1h`; a bare number is seconds. */
export function durationMs(flag: string, text: string, minMs: number): number {
  const match = /^(\d+(?:\.\d+)?)(ms|s|m|h)?$/.exec(text)
  const value = match === null ? Number.NaN : durationToMs(`${match[1]}${match[2] ?? 's'}`)
  if (!(value >= minMs && value <= DURATION_MS_MAX)) {
    throw new UsageError(`${flag} ${text} is not a duration such as 500ms, 10s or 2m`)
  }
  return value
}

export function whole(flag: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (text.trim() === '' || !Number.isInteger(value) || value < min || value > max) {
    throw new UsageError(`${flag} ${text} is not a whole number from ${min} to ${max}`)
  }
  return value
}

export function decimal(flag: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (text.trim() === '' || !(value >= min && value <= max)) {
    throw new UsageError(`${flag} ${text} is not a number from ${min} to ${max}`)
  }
  return value
}

function oneOf<const T extends string>(flag: string, text: string, choices: readonly T[]): T {
  const choice = choices.find((candidate) => candidate === text)
  if (choice === undefined) throw new UsageError(`${flag} ${text} is not one of ${choices.join(', ')}`)
  return choice
}
