/** Recognises the data files of other databases, which only their own servers can read. */
import { CliError, EXIT } from '../../cli/index.ts'

const REDIS = 'redis redis://HOST:6379/0'

/** Each pattern matches the first bytes as Latin-1. etcd's is the magic number of bbolt, after a page header. */
const FORMATS = [
  { pattern: /^(REDIS\d{4}|VALKEY\d{3})/, name: 'an RDB file of Redis or Valkey', source: REDIS },
  { pattern: /^(#TS:\d+\r\n)?\*\d+\r\n\$\d+\r\n/, name: 'an append-only file of Redis or Valkey', source: REDIS },
  {
    pattern: /^\0{8}.{8}\xed\xda\f\xed/s,
    name: 'a bbolt file, such as an etcd snapshot',
    source: 'etcd http://HOST:2379',
  },
] as const

export function rejectDatabaseFile(head: Uint8Array): void {
  const text = Buffer.from(head).toString('latin1')
  const format = FORMATS.find(({ pattern }) => pattern.test(text))
  if (format === undefined) return
  throw new CliError(
    EXIT.usage,
    'INVALID_ARGUMENT',
    `the input must be an export, but is ${format.name}; nothing was stored`,
    [`flotilla migrate ${format.source} --once    copy from a server that has loaded the file`],
  )
}
