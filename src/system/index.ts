/** What the real process supplies: time, randomness, the package's version and code loaded on demand. */

export { awaitedTimers, newClientWorld, systemClock, systemRandom, uniqueName } from './adapters.ts'
export { lazyPart } from './lazy-part.ts'
export { COMMIT, requireSupportedNode, VERSION } from './version.ts'
