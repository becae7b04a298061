/** Quoting for suggested commands. */

/** Quotes a word for a POSIX shell, if necessary. */
export function shellWord(text: string): string {
  return /^[A-Za-z0-9_./:,=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

/** Quotes a path so that no program reads it as an option. A lone dash remains, and means standard input. */
export function shellPath(path: string): string {
  return shellWord(isOption(path) ? `./${path}` : path)
}

/** Quotes an option. The CLI would read a separate value such as `-old` as its global option `-o`. */
export function shellOption(flag: string, value: string): string {
  return `${flag}${isOption(value) ? '=' : ' '}${shellWord(value)}`
}

/** Quotes the last arguments of a command, after `--` if one of them would be read as an option. */
export function shellOperands(...words: readonly string[]): string {
  return [...(words.some(isOption) ? ['--'] : []), ...words.map(shellWord)].join(' ')
}

function isOption(word: string): boolean {
  return word.startsWith('-') && word !== '-'
}
