/**
 * Helpers that keep hot-path objects monomorphic. V8 deoptimises code when it meets a new hidden class (shape).
 * `test/protocol/shapes.test.ts` verifies their effect on the current Node release. Without them, a put of `openStore` takes
 * about 12% more CPU time (64 callers, Node 26).
 */
const WORD = 2 ** 32

/**
 * Combines two 32-bit halves. V8 stores small integers inline and boxes other numbers, and that choice is part of an
 * object's shape. The interpreter boxes even a small product while optimised code does not, so small values avoid the
 * multiplication.
 */
export function joinWords(high: number, low: number): number {
  return high === 0 ? low : high * WORD + low
}

/** Converts a boxed number, as returned by `Float64Array` or `readUIntBE`, to a small integer if it fits. */
export function unboxed(value: number): number {
  const small = value | 0
  return small === value ? small : value
}
