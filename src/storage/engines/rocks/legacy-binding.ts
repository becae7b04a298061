/**
 * Loads the discontinued `rocksdb` package. A child process first probes it with a temporary database.
 *
 * Its binary uses an older C++ ABI than Node, which exports functions of `std::regex` under the same names. Loaded as usual,
 * it calls those and aborts the process. `RTLD_DEEPBIND` makes it use its own.
 */
import { spawn } from 'node:child_process'
import { promises as fs } from 'node:fs'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import type { DataStoreError } from '../../data-store.ts'
import { bindingUnavailable } from './binding.ts'

type Callback<T> = (error: Error | null | undefined, result: T) => void

/** The part of abstract-leveldown 7 that the adapter uses. */
export interface RocksIterator {
  seek(target: string): void
  /** Calls back without a key at the end. */
  next(callback: (error: Error | null | undefined, key?: string, value?: Buffer) => void): void
  end(callback: Callback<void>): void
}

export interface RocksBatch {
  put(key: string, value: Uint8Array): void
  del(key: string): void
  clear(): void
  write(options: { sync: boolean }, callback: Callback<void>): void
}

export interface RocksDatabase {
  open(options: Record<string, unknown>, callback: Callback<void>): void
  getMany(keys: readonly string[], callback: Callback<(Buffer | undefined)[]>): void
  iterator(options: Record<string, unknown>): RocksIterator
  batch(): RocksBatch
  approximateSize(start: string, end: string, callback: Callback<number>): void
  compactRange(start: string, end: string, callback: Callback<void>): void
  close(callback: Callback<void>): void
}

export type RocksFactory = (directory: string) => RocksDatabase

/** The flag exists only in glibc. */
const DLOPEN_FLAGS = os.constants.dlopen.RTLD_LAZY | os.constants.dlopen.RTLD_DEEPBIND

const PROBE = `
const [, file, binary, directory] = process.argv
process.dlopen({ exports: {} }, binary, ${DLOPEN_FLAGS})
const database = require(file)(directory)
const step = (error) => { if (error) { console.error(error.message); process.exit(3) } }
database.open({}, (error) => {
  step(error)
  const batch = database.batch()
  batch.put('a', Buffer.from('b'))
  batch.write({ sync: true }, (error) => {
    step(error)
    const iterator = database.iterator({})
    iterator.next((error, key) => {
      step(error ?? (key === undefined ? new Error('a written record is missing') : undefined))
      iterator.end((error) => { step(error); database.close((error) => { step(error); console.log('fits') }) })
    })
  })
})
`

/** Rejects with ENGINE_UNAVAILABLE and a hint if the package at `file` cannot run here. */
export async function loadLegacyBinding(require: NodeJS.Require, file: string): Promise<RocksFactory> {
  const binary = binaryOf(file)
  await probe(file, binary)
  // The package's own `require` then finds the binary loaded.
  process.dlopen({ exports: {} }, binary, DLOPEN_FLAGS)
  const factory: unknown = require(file)
  if (typeof factory !== 'function') throw unavailable('exports no function')
  return factory as RocksFactory
}

function binaryOf(file: string): string {
  try {
    return createRequire(file)('node-gyp-build').path(path.dirname(file))
  } catch {
    throw unavailable(`has no binary for ${process.platform}-${process.arch}`)
  }
}

async function probe(file: string, binary: string): Promise<void> {
  const directory = await fs.mkdtemp(path.join(os.tmpdir(), 'flotilla-rocksdb-probe-'))
  try {
    const { output, exitReason } = await runChild([file, binary, directory])
    if (exitReason !== 'code 0' || !output.includes('fits')) throw unavailable(`ended its probe with ${exitReason}`)
  } finally {
    await fs.rm(directory, { recursive: true, force: true })
  }
}

function runChild(args: readonly string[]): Promise<{ output: string; exitReason: string }> {
  return new Promise((resolve, reject) => {
    // Loaders of the parent would only slow the probe down. A preloaded allocator makes the package abort.
    const env = { ...process.env, NODE_OPTIONS: '' }
    const child = spawn(process.execPath, ['-e', PROBE, ...args], { stdio: ['ignore', 'pipe', 'ignore'], env })
    let output = ''
    child.stdout.on('data', (text: Buffer) => {
      output += text.toString()
    })
    child.on('error', reject)
    child.on('close', (code, signal) =>
      resolve({ output, exitReason: signal === null ? `code ${code}` : `signal ${signal}` }),
    )
  })
}

function unavailable(description: string): DataStoreError {
  return bindingUnavailable(`the package rocksdb ${description} on Node ${process.versions.node}`)
}
