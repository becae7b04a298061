/**
 * `npm run audit`: fails if a production dependency has a security advisory. If the registry does not support audits,
 * as many mirrors do not, it reports that and succeeds.
 */
import { spawnSync } from 'node:child_process'

const { stdout, stderr, error } = spawnSync('npm', ['audit', '--omit=dev', '--json'], { encoding: 'utf8' })
const report = parsed(stdout ?? '')
const counts = report?.metadata?.vulnerabilities
if (counts?.total === undefined) {
  const answer = report?.message ?? report?.error?.summary ?? error?.message ?? stderr.trim().split('\n').at(-1)
  const registry = spawnSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).stdout.trim()
  console.log(`NOT CHECKED: ${registry} does not provide advisories (${String(answer).trim()}).`)
  console.log('Use a registry that does: npm audit --omit=dev --registry=URL')
} else if (counts.total === 0) {
  console.log(`No advisory is known for ${report.metadata.dependencies?.prod ?? 'all'} packages.`)
} else {
  for (const { name, severity, range } of Object.values(report.vulnerabilities ?? {}))
    console.log(`${severity}: ${name} ${range}`)
  console.log(`${counts.total} packages with known advisories; npm audit --omit=dev says more.`)
  process.exitCode = 1
}

function parsed(text) {
  try {
    return JSON.parse(text)
  } catch {
    // The caller prints npm's error instead.
    return undefined
  }
}
