/** A workload target that uses the public client. */
import type { Client } from '../../src/client/index.ts'
import type { Action, Outcome } from '../../src/testing/index.ts'
import { OutcomeClassifier } from '../../tools/dev/cluster/outcome-classifier.ts'
import type { Target } from './workload.ts'

export class ClientTarget implements Target {
  readonly complaints: string[] = []
  readonly #judge = new OutcomeClassifier((what) => this.complaints.push(what), ['UNAVAILABLE'])
  readonly #client: Client
  readonly #timeout: number

  constructor(client: Client, timeoutMs = 9_500) {
    this.#client = client
    this.#timeout = timeoutMs
  }

  perform(key: string, action: Action): Promise<Outcome> {
    return this.#judge.perform(this.#client, key, action, this.#timeout, `${action.kind} ${key}`)
  }

  close(): void {
    // The client belongs to the test.
  }
}
