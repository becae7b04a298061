/** `TEST_SCALE` multiplies the counts of expensive tests. It is 1 by default, and `.ci/nightly` raises it to 10. */
const text = process.env.TEST_SCALE || '1'
if (!/^[1-9][0-9]*$/.test(text)) throw new Error(`TEST_SCALE must be a positive integer, but is ${text}`)

/** Scales a number of seeds, rounds or items. The test must reach the behaviour that it checks at every scale. */
export function scaled(count: number): number {
  return count * Number(text)
}
