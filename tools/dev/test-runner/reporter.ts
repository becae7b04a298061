/** A `node --test` reporter that writes one `Results` object as JSON. */
import type { TestEvent } from 'node:test/reporters'

export interface Results {
  passed: number
  /** The name and error of each failed or cancelled test. */
  readonly failures: string[]
  /** The name and reason of each skipped test or suite. */
  readonly skips: string[]
  /** By the file that declares the tests. */
  readonly durationsMs: Record<string, number>
}

async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const results: Results = { passed: 0, failures: [], skips: [], durationsMs: {} }
  for await (const event of events) {
    if (event.type !== 'test:pass' && event.type !== 'test:fail') continue
    const { name, file, nesting, details, skip, todo } = event.data
    if (nesting === 0 && file !== undefined)
      results.durationsMs[file] = (results.durationsMs[file] ?? 0) + details.duration_ms
    if (skip || todo) results.skips.push(`${name}: ${skip || todo}`)
    else if (event.type === 'test:fail') {
      const { failureType, cause, message } = event.data.details.error as Error & {
        failureType?: string
        cause?: Error
      }
      if (failureType !== 'subtestsFailed') results.failures.push(`${name}\n${cause?.stack ?? message}`)
    } else if (details.type !== 'suite' && name !== file) {
      // Node reports a process without tests as one test that is named after the file.
      results.passed++
    }
  }
  if (results.passed + results.failures.length + results.skips.length === 0) results.failures.push('no test ran')
  yield JSON.stringify(results)
}

// biome-ignore lint/style/noDefaultExport: Node loads a reporter only from the default export.
export { report as default }
