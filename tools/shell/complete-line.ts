/** Tab completion for the interactive shells, from the CLI commands and the shell's aliases. */
import type { CommandNode } from '../completion/index.ts'
import type { Dialect } from './dialect.ts'

/** Commands that the shell handles itself. */
export const BUILTINS = ['help', 'exit', 'quit'] as const

/** A readline completer: returns the candidates for the last word, and that word. */
export function completeLine(root: CommandNode, dialect: Dialect, line: string): [string[], string] {
  const words = line.trimStart().split(/\s+/)
  const partial = words.pop() ?? ''
  const candidates = [...aliasWords(dialect, words), ...commandWords(root, words, partial)]
  const own = words.length === 0 ? BUILTINS : []
  const fitting = [...new Set([...candidates, ...own])].filter((word) => word.startsWith(partial)).sort()
  // Append a space so that the user can type the next word immediately.
  return [fitting.map((word) => `${word} `), partial]
}

function aliasWords({ aliases }: Dialect, before: readonly string[]): readonly string[] {
  return aliases.flatMap((alias) => {
    const next = alias.words[before.length]
    return next !== undefined && before.every((word, position) => alias.words[position] === word) ? [next] : []
  })
}

function commandWords(root: CommandNode, before: readonly string[], partial: string): readonly string[] {
  let node = root
  for (const word of before) {
    const child = node.children.find(({ path }) => path.at(-1) === word)
    if (child === undefined) continue
    node = child
  }
  const option = node.options.find(({ words }) => words.includes(before.at(-1) ?? ''))
  if (option?.takesValue === true) return option.values
  if (partial.startsWith('-')) return node.options.flatMap(({ words }) => words)
  return [...node.children.flatMap(({ path }) => path.slice(-1)), ...node.values]
}
