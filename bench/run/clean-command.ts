/** `bench clean`, and the last step of `bench run --clean`. */
import { deleteBenchmarkKeys } from '../cleanup/index.ts'
import type { KeyLayout } from '../load/index.ts'
import { withKeyStore } from './open-key-store.ts'
import { describeClean, describeCleanProgress } from './report.ts'
import type { RunContext } from './run-context.ts'
import type { ClusterOptions } from './run-options.ts'

export async function cleanCommand(
  options: ClusterOptions,
  layouts: readonly KeyLayout[],
  { terminal, print, printError }: RunContext,
): Promise<void> {
  const result = await withKeyStore(options, (store) =>
    deleteBenchmarkKeys(store, options.keyPrefix, layouts, (soFar) =>
      terminal.showProgress(() => describeCleanProgress(soFar)),
    ),
  ).finally(() => terminal.clearProgress())
  for (const line of describeClean(result, options.keyPrefix)) print(line)
  if (result.deniedRanges > 0)
    printError(`warning: skipped ${result.deniedRanges} key ranges that the token does not cover`)
}
