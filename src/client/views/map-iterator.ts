import { isPromise } from '../../base/index.ts'

/**
 * Maps an async iterator, which is opened at the first step so that invalid arguments reject that step. Unlike with an
 * async generator, `return` reaches the source while a step is pending, which an idle watch requires.
 */
export function mapIterator<From, To>(
  open: () => AsyncIterator<From>,
  map: (item: From) => To | Promise<To>,
  skips?: (item: From) => boolean,
): AsyncIterableIterator<To> & AsyncDisposable {
  let source: AsyncIterator<From> | undefined
  let isOver = false
  const end = async (): Promise<IteratorReturnResult<undefined>> => {
    const wasOver = isOver
    isOver = true
    if (!wasOver) await source?.return?.()
    return { done: true, value: undefined }
  }
  return {
    async next() {
      if (isOver) return await end()
      try {
        source ??= open()
        let step = await source.next()
        while (step.done !== true && skips?.(step.value)) step = await source.next()
        if (step.done === true) return await end()
        const value = map(step.value)
        return { done: false, value: isPromise(value) ? await value : value }
      } catch (error) {
        await end()
        throw error
      }
    },
    return: end,
    [Symbol.asyncIterator]() {
      return this
    },
    async [Symbol.asyncDispose]() {
      await end()
    },
  }
}
