/**
 * The conformance suite that every transport adapter must pass. It asserts only lower bounds on time, so it does not
 * depend on machine speed.
 */
import { after, before, describe } from 'node:test'
import { failureRules } from './conformance-failures.ts'
import { messageRules } from './conformance-messages.ts'
import { Suite } from './suite.ts'
import type { Fixture } from './support.ts'

export function describeTransport(name: string, makeFixture: () => Promise<Fixture>): void {
  describe(`transport conformance on ${name}`, () => {
    const suite = new Suite()
    // Keep the process alive, which clock timers do not.
    const reasonToLive = setInterval(() => {}, 60_000)

    before(async () => {
      suite.begin(await makeFixture())
    })

    after(async () => {
      clearInterval(reasonToLive)
      await suite.fixture.end()
    })

    messageRules(suite)
    failureRules(suite)
  })
}
