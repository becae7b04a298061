/** Serialises JSON with a trailing newline, so that the shell prompt starts on its own line after `curl`. */
export function jsonText(value: unknown): string {
  return `${JSON.stringify(value)}\n`
}
