/** A machine module whose commands fail in every way that a store must contain. */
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

export const greedy = {
  name: 'greedy',
  timeout: 30_000,
  apply() {
    for (const held = []; ; ) held.push(new Array(10_000).fill(0))
  },
}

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
