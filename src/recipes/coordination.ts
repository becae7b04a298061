/** What the recipes share. */
import { invalidArgument, webWorld } from '../client/index.ts'
import { FlotillaError } from '../protocol/error-api/index.ts'

export const world = webWorld()

export const REQUEST_OPTIONS = ['signal', 'timeout', 'traceparent', 'consistency']

export function ignoreFailedCondition(error: unknown): undefined {
  if (error instanceof FlotillaError && error.code === 'PRECONDITION_FAILED') return undefined
  throw error
}

export function rejectArguments(call: string, extra: readonly unknown[]): void {
  if (extra.some((argument) => argument !== undefined)) throw invalidArgument(`${call} has too many arguments`)
}
