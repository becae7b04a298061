/** Quoting for suggested commands. */

/** Quotes a word for a POSIX shell, if necessary. */
export function shellWord(text: string): string {
  return /^[A-Za-z0-9_./:,=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
