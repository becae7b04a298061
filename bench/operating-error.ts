/** An environmental failure, such as a server that does not start. It is printed without a stack trace. */
export class OperatingError extends Error {
  override readonly name = 'OperatingError'
}
