/** Runs docs/guides/growing.md with only the addresses replaced, and passes the same settings to `startStore`. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { startBroker } from '../../src/broker/index.ts'
import { connect, openStore } from '../../src/index.ts'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { run } from '../support/cli/run.ts'
import { codeBlocks } from '../support/markdown.ts'
import { ROOT } from '../support/places.ts'

const WAIT_MS = 60_000
const PROGRAMS: Readonly<Record<string, readonly string[]>> = {
  startStore: [process.execPath, 'app.mjs'],
  'flotilla start': [process.execPath, path.join(ROOT, 'dist/tools/flotilla.js')],
}

/** Takes the arguments of `flotilla start`. */
const EMBEDDED_MEMBER = `
  import { readFileSync } from 'node:fs'
  import { startStore } from 'flotilla'
  import { parse } from '${import.meta.resolve('yaml')}'

  const settings = parse(readFileSync('shop.yaml', 'utf8'))
  for (const word of process.argv) {
    const [, section, name, value] = /^(\\w+)\\.(\\w+)=(.+)$/.exec(word) ?? []
    if (section) settings[section] = { ...settings[section], [name]: value }
  }
  await startStore(settings)`

for (const [way, program] of Object.entries(PROGRAMS)) {
  test(`a directory of openStore grows into a cluster with ${way}`, async (t) => {
    const root = mkdtempSync(path.join(tmpdir(), 'flotilla-growing-'))
    const broker = await startBroker({ host: '127.0.0.1', port: 0 })
    const processes: ManagedProcess[] = []
    t.after(async () => {
      await Promise.all(processes.map((each) => each.kill()))
      await broker.stop()
      rmSync(root, { recursive: true, force: true })
    })
    const ports = [await freePort(), await freePort(), await freePort()]
    const page = readFileSync(path.join(ROOT, 'docs/guides/growing.md'), 'utf8')
      .replaceAll(/:808(\d)/g, (_, index) => `:${ports[Number(index)]}`)
      .replaceAll('nats://127.0.0.1:4222', broker.url)
    const commands = (start: string): string[][] =>
      codeBlocks(page, 'sh')
        .flatMap((block) => block.split('\n'))
        .filter((line) => line.startsWith(start))
        .map((line) => line.split(' '))
    mkdirSync(path.join(root, 'node_modules'))
    symlinkSync(ROOT, path.join(root, 'node_modules/flotilla'))
    writeFileSync(path.join(root, 'app.mjs'), EMBEDDED_MEMBER)
    writeFileSync(path.join(root, 'shop.yaml'), codeBlocks(page, 'yaml').join(''))
    const single = await openStore(path.join(root, 'data/s1'))
    await single.put('key', 'before', { ttl: 3600 })
    const { revision } = (await single.getEntry('key')) ?? assert.fail()
    await single.close()

    // The store with the data starts last.
    for (const [, ...words] of commands('flotilla start').reverse()) {
      const command = ['sh', '-c', 'cd "$0" && exec "$@"', root, ...program, ...words]
      const started = new ManagedProcess(words.join(' '), command)
      processes.unshift(started)
      if (processes.length < ports.length) await poll('the new store logs', WAIT_MS, () => started.lines.length > 0)
    }
    const [, ...status] = commands('flotilla status').flat()
    await poll('three copies', WAIT_MS, async () => {
      const { exitCode, stdout } = await run(status)
      assert(
        exitCode === 0 && stdout.includes('tolerates the loss of any one store'),
        stdout + processes.map((each) => each.output()),
      )
      return true
    })

    await processes[0]?.kill()
    await using db = await connect(`http://127.0.0.1:${ports[1]}`)
    const entry = await db.text().getEntry('key', { timeout: WAIT_MS })
    assert.deepEqual([entry?.value, entry?.revision], ['before', revision])
    assert.notEqual(entry?.expiresIn, undefined)
    await db.put('key', 'after', { timeout: WAIT_MS })
  })
}
