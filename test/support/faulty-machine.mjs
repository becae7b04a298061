/** A machine module whose commands fail in every way that a store must contain. */
import { isMainThread } from 'node:worker_threads'

const recurse = (depth) => (depth === 0 ? 0 : 1 + recurse(depth - 1))
const never = new Promise(() => {})

const actions = {
  async add(tx, key) {
    const sum = ((await tx.json().get(key)) ?? 0) + 1
    tx.json().put(key, sum)
    return sum
  },
  async unawaited(tx) {
    const [from, to] = [tx.get(undefined), tx.get(undefined)]
    await from
    await to
  },
  async loop(tx, key) {
    await actions.add(tx, key)
    for (;;);
  },
  async promiseLoop() {
    for (;;) await null
  },
  unawaitedLoop(tx) {
    while (tx.get('absent'));
  },
  exit() {
    setTimeout(() => process.exit(3))
    return never
  },
  stray() {
    void Promise.reject(new Error('stray rejection'))
    setTimeout(() => actions.missing())
  },
  environment: () => [isMainThread, recurse(20_000), process.env.NODE_OPTIONS],
  pid: () => process.pid,
  echo: (_tx, key) => key,
  crash: () => process.kill(process.pid, 'SIGKILL'),
  async ownsBytes(tx, key) {
    const all = [await tx.get(key)]
    for await (const entry of tx.scan({ prefix: key })) all.push(entry.key, entry.value)
    return all.map((bytes) => bytes.constructor === Uint8Array && bytes.buffer.byteLength === bytes.length)
  },
  typeError: () => actions.missing(),
  soldOut: () => Promise.reject({ code: 'SOLD_OUT', details: { left: 0 } }),
  async wait() {
    console.log('the command is waiting')
    for (let i = 0; i < 30; i++) await new Promise((resolve) => setTimeout(resolve, 10))
    return 'done'
  },
  async copy(tx, key) {
    for await (const { value } of tx.scan({ prefix: 'large' })) tx.put(key, value)
    return (await tx.get(key)).length
  },
}

export const faulty = { name: 'faulty', apply: (tx, key, action) => actions[action](tx, key) }

const hoard = (allocate) => {
  for (const held = []; ;) held.push(allocate())
}
/** Bounded, so that a broken limit cannot exhaust the memory of the test's host. */
const fillBuffers = () => Array.from({ length: 1_000 }, () => Buffer.alloc(1e6, 1)).length

const excesses = {
  array: () => hoard(() => 0.5),
  objects: () => hoard(() => new Array(10_000).fill(0)),
  buffers: fillBuffers,
  afterwards: () => void setImmediate(fillBuffers),
}

export const greedy = { name: 'greedy', timeout: 30_000, apply: (_tx, _key, excess) => excesses[excess]() }

/** Fits in the heap alone, but not twenty times. */
export const heavy = {
  name: 'heavy',
  timeout: 30_000,
  async apply() {
    const held = Array.from({ length: 200 }, () => new Array(10_000).fill(0))
    await new Promise((resolve) => setTimeout(resolve, 100))
    return held.length
  },
}
