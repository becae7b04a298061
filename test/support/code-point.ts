import * as fc from 'fast-check'

const SURROGATES = { first: 0xd800, count: 0x800 }

/**
 * Any Unicode scalar value, as the `unit` of `fc.string`. It replaces `unit: 'binary'`, whose first use costs each
 * process over a second to index all code points.
 */
export const codePoint = fc
  .oneof(fc.nat(0x7f), fc.nat(0xffff - SURROGATES.count), fc.nat(0x10ffff - SURROGATES.count))
  .map((index) => String.fromCodePoint(index < SURROGATES.first ? index : index + SURROGATES.count))
