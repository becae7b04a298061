/**
 * A `node --test` reporter for `run-tests.mjs`. It writes one JSON object with `pass`, `fail` (including cancelled),
 * `skipped` (including todo), the milliseconds per file under `files`, the error of each test under `failures`, and the
 * name and reason of each skipped test or suite under `skips`.
 */
const FIELDS = { pass: 'pass', fail: 'fail', cancelled: 'fail', skipped: 'skipped', todo: 'skipped' }

async function* countTests(source) {
  const counts = new Map()
  const files = {}
  const failures = []
  const skips = []
  for await (const event of source) {
    const { file, nesting, details } = event.data
    if (nesting === 0 && file !== undefined && (event.type === 'test:pass' || event.type === 'test:fail'))
      files[file] = Math.round((files[file] ?? 0) + details.duration_ms)
    if (event.type === 'test:fail' && !event.data.todo && details.error.failureType !== 'subtestsFailed')
      failures.push(`${event.data.name}\n${details.error.cause?.stack ?? details.error.message}`)
    const reason = event.data.skip || event.data.todo
    if (reason && (event.type === 'test:pass' || event.type === 'test:fail'))
      skips.push(`${event.data.name}: ${reason}`)
    if (event.type !== 'test:diagnostic') continue
    // The summary comes last, so it overrides any similar diagnostic from a test.
    const [, name, count] = /^(pass|fail|cancelled|skipped|todo) ([0-9]+)$/.exec(event.data.message) ?? []
    if (name !== undefined) counts.set(name, Number(count))
  }
  const result = { pass: 0, fail: 0, skipped: 0, files, failures, skips }
  for (const [name, count] of counts) result[FIELDS[name]] += count
  yield `${JSON.stringify(result)}\n`
}

// biome-ignore lint/style/noDefaultExport: the runner takes a reporter from a module's default export and from nowhere else
export { countTests as default }
