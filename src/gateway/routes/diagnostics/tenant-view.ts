/** The part of the diagnostics that a token with prefixes may see: nothing about other ranges, tokens or backups. */
import type { FindingDocument } from '../../documents/index.ts'
import { finding } from '../../health/findings.ts'

/** Labels that describe only the process. A new label is hidden until it is listed here. */
const PUBLIC_LABELS: ReadonlySet<string | undefined> = new Set([
  ...['commit', 'le', 'method', 'role', 'route', 'setting', 'state', 'status', 'version'],
  // From the Node.js metrics of `prom-client`.
  ...['kind', 'major', 'minor', 'patch', 'space', 'type'],
])
const LABEL = /[{,](\w+)="((?:[^"\\]|\\.)*)"/g

/** Filters a page in the Prometheus text format. */
export function tenantMetrics(page: string, tokenName: string): string {
  const isVisible = ([, label, value]: RegExpMatchArray): boolean =>
    label === 'token' ? value === tokenName : PUBLIC_LABELS.has(label)
  return page
    .split('\n')
    .filter((line) => [...line.matchAll(LABEL)].every(isVisible))
    .join('\n')
}

/** Reduces a finding to its kind, because its subject, message and advice can name locations, feeds and keys. */
export function tenantFinding({ code }: FindingDocument): FindingDocument {
  return finding(code, '', code)
}
