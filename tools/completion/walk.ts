/** Command tree queries and quoting, shared by the three script generators. */
import { allNodes, type CommandNode, type OptionNode } from './command-tree.ts'

/** Returns the options that take a value. A script must skip that value when it looks for the subcommand. */
export function wordsBeforeValues(root: CommandNode): readonly string[] {
  const words = allNodes(root).flatMap(({ options }) =>
    options.filter(({ takesValue }) => takesValue).flatMap((option) => option.words),
  )
  return [...new Set(words)].sort()
}

/** Returns the commands that have subcommands, including the root. */
export function branches(root: CommandNode): readonly CommandNode[] {
  return allNodes(root).filter(({ children }) => children.length > 0)
}

export function optionsWithValues(root: CommandNode): readonly OptionNode[] {
  const known = new Map<string, OptionNode>()
  for (const { options } of allNodes(root)) {
    for (const option of options) if (option.values.length > 0) known.set(option.words.join(), option)
  }
  return [...known.values()]
}

/** Single-quotes text for all three shells. Drops quotes and backslashes, which they escape differently. */
export function quoted(text: string): string {
  return `'${text.replace(/['\\]/g, '')}'`
}
