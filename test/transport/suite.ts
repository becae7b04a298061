/** Gives each conformance test its own cluster id. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { present } from '../../src/base/index.ts'
import type { Transport } from '../../src/transport/index.ts'
import type { Fixture, OpenOptions, Recorder } from './support.ts'

/** An adapter and the broker that its tests share. */
export class Suite {
  clusterId = ''
  #fixture: Fixture | undefined
  #clusters = 0
  #opened: Pick<Transport, 'close'>[] = []

  begin(fixture: Fixture): void {
    this.#fixture = fixture
  }

  get fixture(): Fixture {
    return present(this.#fixture, 'fixture')
  }

  /** The wire is closed even if the test fails, because it would keep the process alive. */
  async openWire(): ReturnType<Fixture['openWire']> {
    const wire = await this.fixture.openWire()
    this.#opened.push(wire)
    return wire
  }

  test(what: string, run: () => Promise<void>): void {
    it(what, async () => {
      this.clusterId = `c${++this.#clusters}`
      this.#opened = []
      try {
        await run()
      } finally {
        await Promise.all(this.#opened.map((transport) => transport.close()))
      }
    })
  }

  /** Opens a transport that is closed after the test. */
  async open(address: string, handlers?: Recorder, more: Partial<OpenOptions> = {}): Promise<Transport> {
    const { clusterId } = this
    const transport = await this.fixture.open({
      clusterId,
      address,
      ...(handlers === undefined ? {} : { handlers }),
      ...more,
    })
    this.#opened.push(transport)
    assert.equal(transport.state, 'open')
    assert.equal(transport.address, address)
    return transport
  }
}
