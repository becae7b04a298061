import type { TestContext } from 'node:test'
import { startFlotilla } from '../../../support/cli/databases.ts'
import { run } from '../../../support/cli/run.ts'
import { assertExit } from '../../../support/cli/transfer-target.ts'

export async function flotilla({ url }: { readonly url: string }, ...args: string[]) {
  const ran = await run(['-e', url, ...args])
  assertExit(ran, 0)
  return JSON.parse(ran.stdout) as { backup: string; keys: number; lost: number; changes?: number }
}

/** Both shards have several chunks, one of which ends at a key of the maximum length. */
export async function startSource(t: TestContext) {
  const source = await startFlotilla(t)
  for (const side of ['!', '~']) {
    await source.client.put(side.padEnd(4096, '!'), Buffer.alloc(1024 * 1024, 0xff))
    await Promise.all(Array.from({ length: 300 }, (_, i) => source.put(`${side}key${i}`, `"é${i}\n`.repeat(i * 4))))
  }
  await source.client.put(Buffer.alloc(4096, 0xff), '')
  await source.put('session', 'x', 600)
  return source
}
