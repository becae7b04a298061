/** Formats the demo's messages: the welcome text, exit notices and store warnings. */
import path from 'node:path'
import type { ChildEnd, ChildStore } from './child-store.ts'

export interface Style {
  bold(text: string): string
  dim(text: string): string
}

export function styleOf(isColoured: boolean): Style {
  const styled = (code: number) => (text: string) => (isColoured ? `\u001b[${code}m${text}\u001b[0m` : text)
  return { bold: styled(1), dim: styled(2) }
}

export interface Running {
  readonly version: string
  readonly stores: readonly ChildStore[]
  readonly shards: number
  /** The broker's address, and its process if it is embedded. */
  readonly broker: string
  /** The command that invokes this program. */
  readonly command: string
  readonly directory: string
}

export function welcome({ version, stores, shards, broker, command, directory }: Running, style: Style): string {
  const [first, second, third] = stores.map((store) => store.url)
  const rows = stores.map(
    (store) =>
      `  ${style.bold(store.id.padEnd(7))} ${store.url}   pid ${String(store.pid).padEnd(8)} ${store.directory}`,
  )
  const endpoint = first === 'http://127.0.0.1:8080' ? '' : ` -e ${first}`
  return `
${style.bold(`Flotilla ${version} is running: ${stores.length} stores, ${shards} shards, every key on ${stores.length} disks`)}

  ${style.bold('broker ')} ${broker}
${rows.join('\n')}

${style.bold('Try')}
  curl -X PUT --data-binary 'hello' ${first}/kv/greeting
  curl ${second}/kv/greeting
  curl '${third}/kv?prefix=gree'
  ${command} put answer 42${endpoint}
  ${command} scan${endpoint}
  ${command} status${endpoint}
  ${command} shard ls${endpoint}
  kill -9 ${stores[1]?.pid}      ${style.dim('test failover: the other two stores take over')}

${style.dim(`The console is at ${first}/console, and the API reference at ${first}/docs. Logs are in ${path.join(directory, '*', 'flotilla.log')}.`)}
${style.dim('Ctrl-C stops everything; the data is kept for the next run.')}
`
}

/** Describes the unexpected exit of a store. */
export function exitNotice(store: ChildStore, end: ChildEnd, running: number, command: string): string {
  const how = end.signal === null ? `exit code ${end.exitCode}` : end.signal
  const why = store.lastError === undefined ? '' : `: ${store.lastError}`
  const rest =
    running >= 2
      ? 'The other stores keep serving.'
      : 'The cluster has no quorum, so requests fail until two stores are running.'
  return `\n${store.id} exited (${how})${why}. ${rest} To restart it, run this in another terminal:\n  ${command} start -c ${store.configFile}\n`
}

/** Formats a log line if it is a warning or an error, and otherwise returns undefined. */
export function formatWarning(line: string): string | undefined {
  if (!line.startsWith('{')) return line.startsWith('warning: ') || line.startsWith('error: ') ? line : undefined
  try {
    const { level, msg, ...fields } = JSON.parse(line) as Record<string, unknown>
    if (typeof level !== 'number' || level < WARN) return undefined
    const { time, store, ...rest } = fields
    const details = Object.entries(rest).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`)
    return `${level >= ERROR ? 'error' : 'warning'}: ${String(msg)}${details.join('')}`
  } catch {
    // Malformed JSON did not come from the logger. The line is still in the log file.
    return undefined
  }
}

/** Numeric log levels. */
const WARN = 40
const ERROR = 50
