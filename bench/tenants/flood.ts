/** The flooding tenant. It has its own thread, so that its client does not delay the measured one. */
import { workerData } from 'node:worker_threads'
import { connect } from '../../src/index.ts'

const { url, token, callers, completed } = workerData as {
  url: string
  token: string
  callers: number
  completed: Int32Array
}
const db = await connect(url, { token })
const value = new Uint8Array(100)

await Promise.all(
  Array.from({ length: callers }, async (_, caller) => {
    // Rejections are expected.
    for (;;) if (await db.put(`heavy/${caller}`, value).catch(() => undefined)) Atomics.add(completed, 0, 1)
  }),
)
