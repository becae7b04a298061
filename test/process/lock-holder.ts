/** Acquires a lock at the given address and prints its state changes, for tests that pause the holder. */
import { connect } from '../../src/index.ts'

const [address = '', key = '', ttl = ''] = process.argv.slice(2)
const db = await connect(address)
const lock = await db.lock(key, { ttl: Number(ttl) })
console.log(`held ${lock.token}`)
// The holder's periodic work, which also runs first after a pause.
const work = setInterval(() => {
  if (lock.isHeld) return
  clearInterval(work)
  console.log('knows')
}, 20)
lock.signal.addEventListener('abort', () => console.log('told'))
