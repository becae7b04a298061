/** The parts of the library that its entry points load on first use. */
import { errorMessage } from '../base/index.ts'
import { withGlobalRequire } from '../bundling/index.ts'
import { lazily } from '../installation/index.ts'
import { errorValue, FlotillaError } from '../protocol/index.ts'

/** Like `lazily`, also inside an application's bundle. A failed load rejects with UNAVAILABLE, and can be repeated. */
export function lazyPart<Module>(name: string, load: () => Promise<Module>): () => Promise<Module> {
  const part = lazily(() => withGlobalRequire(load))
  return () =>
    part().catch((cause: unknown) => {
      const message = `${name} cannot be loaded: ${errorMessage(cause)}`
      const hint = 'If flotilla has been upgraded or removed, restart the application.'
      throw new FlotillaError(errorValue('UNAVAILABLE', message, { outcome: 'none', hint }), { cause })
    })
}
