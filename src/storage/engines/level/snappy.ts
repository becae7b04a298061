/** The target of `loadSnappy`. It has its own file for the same reason as `binding.ts`. */
export { uncompress } from 'snappyjs'
