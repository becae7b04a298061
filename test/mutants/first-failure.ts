/** A `node:test` reporter that prints the name of the first failed test and ends the process. */
import { writeSync } from 'node:fs'
import type { TestEvent } from 'node:test/reporters'

// biome-ignore lint/style/noDefaultExport: Node takes a reporter only from a module's default export
export default async function* stopAtFirstFailure(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  for await (const event of events) {
    if (event.type !== 'test:fail' || event.data.todo) continue
    writeSync(1, `\nfailed test: ${event.data.name}\n`)
    process.exit(1)
  }
  yield 'no test failed\n'
}
