/** Bisects the key space. */
import type { DataKey } from '../data-store.ts'

/** Key bytes considered in one bisection step. */
const DIGITS = 6

/** Returns a key, not necessarily stored, about halfway between two keys; undefined if one step finds none. */
export function keyBetween(low: DataKey, high: DataKey): DataKey | undefined {
  let common = 0
  while (common < low.length && low.charCodeAt(common) === high.charCodeAt(common)) common++
  const digits = (key: DataKey): number => {
    let value = 0
    for (let i = common; i < common + DIGITS; i++) value = value * 256 + (i < key.length ? key.charCodeAt(i) : 0)
    return value
  }
  let value = Math.floor((digits(low) + digits(high)) / 2)
  let tail = ''
  for (let i = 0; i < DIGITS; i++) {
    tail = String.fromCharCode(value % 256) + tail
    value = Math.floor(value / 256)
  }
  const middle = low.slice(0, common) + tail
  return middle > low && middle < high ? middle : undefined
}
