/** Bounds the depth and the containers of a document, which take far more memory than the bytes that declare them. */
import { LIMITS } from '../../base/index.ts'
import { decodeMsgpack, type MsgpackFailure, type MsgpackRules } from '../../protocol/index.ts'
import { invalidArgument } from '../failures.ts'

/** Well above the depth of any valid request. */
const DEPTH_MAX = 16
/** Above what any batch needs, yet small enough to fit in memory. */
const CONTAINERS_MAX = LIMITS.atomicBatchOpsMax + 1024
/** JSON documents up to this size are harmless and skip the check. */
const HARMLESS_CHARS = 4096
const TOO_COMPLEX = 'the body nests too deeply or has too many parts'

const QUOTE = 0x22
const BACKSLASH = 0x5c

/** Throws INVALID_ARGUMENT if the JSON is too deep or has too many containers. Does not check syntax. */
export function checkJsonShape(text: string): void {
  if (text.length <= HARMLESS_CHARS) return
  let depth = 0
  let containers = 0
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i)
    if (code === QUOTE) {
      i = endOfString(text, i)
    } else if (code === 0x5b || code === 0x7b) {
      depth++
      containers++
      if (depth > DEPTH_MAX || containers > CONTAINERS_MAX) throw invalidArgument(TOO_COMPLEX)
    } else if (code === 0x5d || code === 0x7d) {
      depth--
    }
  }
}

/** The index of the closing quote, or the end of the text. */
function endOfString(text: string, start: number): number {
  let i = text.indexOf('"', start + 1)
  while (i >= 0) {
    let backslashes = 0
    while (text.charCodeAt(i - 1 - backslashes) === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return i
    i = text.indexOf('"', i + 1)
  }
  return text.length
}

const MSGPACK_RULES: MsgpackRules = { depthMax: DEPTH_MAX, containersMax: CONTAINERS_MAX, isStrict: true }

const MSGPACK_FAILURES: Readonly<Record<MsgpackFailure, string>> = {
  malformed: 'the body is not valid MessagePack, or has an extension type',
  'trailing-bytes': 'the body is not one MessagePack document',
  'too-complex': TOO_COMPLEX,
  'invalid-text': 'the body has a str that is not valid UTF-8; send other bytes as bin',
  'invalid-key': 'the body has a map key that is not allowed',
}

/** Throws INVALID_ARGUMENT unless the bytes are one document within the bounds, whose text is valid UTF-8. */
export function decodeBoundedMsgpack(bytes: Uint8Array): unknown {
  const decoded = decodeMsgpack(bytes, MSGPACK_RULES)
  if (!decoded.ok) throw invalidArgument(MSGPACK_FAILURES[decoded.failure])
  return decoded.value
}
