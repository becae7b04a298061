/** Tells a writer whether its directory still belongs to this process. Both checks yield an error if it does not. */
import { isPromise } from '../../base/index.ts'

export interface Ownership {
  /** Blocks until the file system answers, so it suits only operations that block anyway. */
  checkSync(): Error | undefined
  /** Returns a promise if the file system may be slow. Promises resolve in the order of the calls, and never reject. */
  check(): Error | undefined | Promise<Error | undefined>
}

/** Calls `next` with the result of a check, synchronously if that is available at once. */
export function afterCheck<Result>(
  ownership: Ownership | undefined,
  next: (loss: Error | undefined) => Result,
): Result | Promise<Awaited<Result>> {
  const loss = ownership?.check()
  return isPromise(loss) ? loss.then((found) => Promise.resolve(next(found))) : next(loss)
}
