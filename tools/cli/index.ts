/** Building blocks shared by all commands. */

export { shellOperands, shellOption, shellPath, shellWord } from '../../src/base/index.ts'
export { CliError, EXIT, type ExitCode, UsageError } from './cli-error.ts'
export { confirm, confirmOnTerminal } from './confirm.ts'
export { type Context, draw, isColoured, ReaderFinished, type Signal, write, writeOrEnd } from './context.ts'
export { callData, type DataOptions } from './data.ts'
export { type StreamedEvent, streamEvents } from './event-stream.ts'
export { asFileError, fileError, rejectShellPath } from './file-error.ts'
export type { ClientRequest, ClientResponse, HttpClient } from './http-client.ts'
export { displayBound, displayJsonKey, displayKey, displayKeyForInput, displayRange, isEscaped } from './key-text.ts'
export { argumentBytes, type JsonKey, jsonKey, keyArgument, keyOf, keyOfBound, keyPath, percentEncode } from './keys.ts'
export { lostArgument } from './lost-argument.ts'
export {
  type Column,
  csvHeader,
  csvLine,
  FORMATS,
  type Format,
  formatDetails,
  formatTable,
  known,
  knownOrLast,
  shortBytes,
  shortDuration,
} from './output.ts'
export { forTerminal, printable } from './printable.ts'
export {
  type Elsewhere,
  isDuration,
  outputFormat,
  parseDuration,
  parseResponse,
  parseWhole,
  printResult,
  type Result,
  Session,
} from './session.ts'
export { readClientFile, readClientTls } from './tls-files.ts'
export { wrapFor } from './wrap.ts'
