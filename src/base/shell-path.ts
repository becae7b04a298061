/** Detects unexpanded shell syntax in paths from files, environment variables and `--name=value`. */

/**
 * Returns whether a path starts with `~`, `~user` or a variable such as `$HOME`. A directory with that literal name is
 * almost never intended, and can be written as `./~`.
 */
export function needsShellExpansion(path: string): boolean {
  return /^(?:~[\w-]*|\$[A-Za-z_]\w+|\$\{\w+\}|%\w{2,}%)(?:[/\\]|$)/.test(path)
}

/** Returns the scheme if the path is really a URL, which would create a directory such as `s3:`. `C:/` is a path. */
export function urlSchemeOf(path: string): string | undefined {
  return /^([a-z][a-z0-9+.-]+):\//i.exec(path)?.[1]
}
