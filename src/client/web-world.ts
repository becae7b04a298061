/** Time and randomness from web-standard APIs. */
import { inBackground, webTimers } from './http/transport/index.ts'
import type { ClientWorld } from './transactions.ts'

export function webWorld(): ClientWorld {
  let name: string | undefined
  return {
    clock: {
      nowMs: webTimers.nowMs,
      wallMs: () => Date.now(),
      after: inBackground,
      soon: (run) => void webTimers.after(0, run),
    },
    awaited: webTimers,
    random: { below: (bound) => (crypto.getRandomValues(new Uint32Array(1))[0] ?? 0) % bound },
    // Lazy, because workerd forbids random values while modules are loading.
    get name() {
      name ??= randomName()
      return name
    },
  }
}

/** Avoids `randomUUID`, which browsers provide only to secure origins. */
export function randomName(): string {
  return btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(9))))
    .replaceAll('+', 'x')
    .replaceAll('/', 'y')
}
