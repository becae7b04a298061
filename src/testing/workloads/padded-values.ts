/** Values of simulated clients: an identifying text followed by padding of random length. */
import { bytesToLatin1, latin1ToBytes, type SeededRandom } from '../../base/index.ts'

const PADDING = '|'

export function encodeValue(text: string, random: SeededRandom): Uint8Array {
  const padding = random.chance(30) ? random.below(8_000) : random.below(40)
  return latin1ToBytes(`${text}${PADDING}${'x'.repeat(padding)}`)
}

export function decodeValue(bytes: Uint8Array): string {
  const text = bytesToLatin1(bytes)
  return text.slice(0, text.indexOf(PADDING))
}
