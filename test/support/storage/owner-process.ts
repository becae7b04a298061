/** Opens a store, and runs one command for each line of its input. Each prints `ok` or an error code. */
import { cpSync, existsSync, writeSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import type { Client, openStore } from '../../../src/index.ts'

const [dir = '', engine, library] = process.argv.slice(2)
const flotilla: { openStore: typeof openStore } = await (library
  ? import(pathToFileURL(library).href)
  : import('../../../src/index.ts'))
let db: Client

const COMMANDS: Record<string, () => unknown> = {
  open: async () => {
    db = await flotilla.openStore(dir, { engine: engine === 'rocksdb' ? engine : 'classic-level' })
  },
  increment: () => db.increment('count'),
  // Closing the copied lock files drops the kernel's locks.
  copy: () => cpSync(dir, `${dir}.copy`, { recursive: true }),
  freeze: () => {
    process.stdout.write('frozen\n')
    while (!existsSync(`${dir}.thaw`)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
    return db.increment('count')
  },
  // The new program reads the next command.
  execve: () => {
    writeSync(1, 'ok\n')
    process.execve?.(process.execPath, [process.execPath, ...process.execArgv, ...process.argv.slice(1)], process.env)
  },
  close: () => db.close(),
}

for await (const line of createInterface(process.stdin)) {
  try {
    await COMMANDS[line]?.()
    process.stdout.write('ok\n')
  } catch (error) {
    process.stdout.write(`${(error as { code?: string }).code}\n`)
  }
}
