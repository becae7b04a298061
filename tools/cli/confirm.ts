/** Confirmation of irreversible actions: a prompt on a terminal, which `-y` skips. */
import { createInterface } from 'node:readline'
import { CliError, EXIT, UsageError } from './cli-error.ts'
import { type Context, write } from './context.ts'

/** Throws unless the action is confirmed. `what` is an imperative phrase, such as "decommission store s4". */
export async function confirm(context: Context, isSure: boolean, what: string): Promise<void> {
  if (isSure) return
  const { stdin, stderr } = context
  if (!isInteractive(context)) throw new UsageError(`to ${what} needs -y when not run in a terminal`)
  await write(stderr, `${what.charAt(0).toUpperCase()}${what.slice(1)}? [y/N] `)
  const lines = createInterface({ input: stdin })
  const response = await new Promise<string>((resolve) => {
    lines.once('line', resolve)
    lines.once('close', () => resolve(''))
  })
  lines.close()
  if (!/^y(es)?$/i.test(response.trim())) throw new CliError(EXIT.failed, 'ABORTED', 'nothing was done')
}

/** Like `confirm`, but a script needs no `-y`. `describe` runs only on a terminal; undefined means nothing is at risk. */
export async function confirmOnTerminal(
  context: Context,
  isSure: boolean,
  describe: () => Promise<string | undefined>,
): Promise<void> {
  if (isSure || !isInteractive(context)) return
  const what = await describe()
  if (what !== undefined) await confirm(context, false, what)
}

function isInteractive({ stdin, stderr }: Context): boolean {
  return stdin.isTTY === true && stderr.isTTY === true
}
