/**
 * Loads the console's modules and static assets into memory. Requests only look up this map and never reach the file
 * system.
 */
import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'

export interface ConsoleFile {
  readonly contentType: string
  readonly etag: string
  readonly bytes: Uint8Array
  readonly gzipped: Uint8Array
}

/**
 * The modules come from the build, and all else from the sources. Not evaluated on import, because a CommonJS bundle has
 * no `import.meta.url`.
 */
function folders(): string[] {
  const root = fileURLToPath(
    new URL(import.meta.url.endsWith('.ts') ? '../../../..' : '../../../../..', import.meta.url),
  )
  return [path.join(root, 'dist', 'src', 'console'), path.join(root, 'src', 'console', 'static')]
}

const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** In cascade order. */
const STYLES = ['base.css', 'controls.css', 'parts.css', 'dialogs.css', 'views.css', 'charts.css', 'narrow.css']

/** Files by path below `/console/`, with the page under the empty path. Rejects if the console has not been built. */
export async function consoleFiles(): Promise<ReadonlyMap<string, ConsoleFile>> {
  const files = new Map<string, ConsoleFile>()
  for (const folder of folders()) {
    for (const name of await filesBelow(folder)) {
      const contentType = CONTENT_TYPES[path.extname(name)]
      if (contentType !== undefined) files.set(name, fileOf(contentType, await readFile(path.join(folder, name))))
    }
  }
  files.set('', fileOf('text/html; charset=utf-8', Buffer.from(page([...files.keys()]))))
  return files
}

/** Returns relative paths with forward slashes. The recursive mode of `readdir` fails in the archives of Yarn. */
async function filesBelow(folder: string): Promise<string[]> {
  const names: string[] = []
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.isFile()) names.push(entry.name)
    else if (entry.isDirectory())
      names.push(...(await filesBelow(path.join(folder, entry.name))).map((name) => `${entry.name}/${name}`))
  }
  return names
}

function fileOf(contentType: string, bytes: Uint8Array): ConsoleFile {
  const etag = `"${createHash('sha256').update(bytes).digest('base64url').slice(0, 22)}"`
  return { contentType, etag, bytes, gzipped: gzipSync(bytes, { level: 9 }) }
}

/** Links are relative to support a proxy path prefix. Preloading all modules saves a round trip per import level. */
function page(names: readonly string[]): string {
  const preloads = names
    .filter((name) => name.endsWith('.js'))
    .sort()
    .map((name) => `<link rel="modulepreload" href="console/${name}">`)
  const styles = STYLES.map((name) => `<link rel="stylesheet" href="console/${name}">`)
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Flotilla</title>
<link rel="icon" href="console/icon.svg" type="image/svg+xml">
${styles.join('\n')}
${preloads.join('\n')}
<script type="module" src="console/main.js"></script>
</head>
<body>
<div id="console"><p class="starting">Loading the console. If this stays, one of its files did not arrive: reload the page.</p></div>
<noscript>The console needs JavaScript. The same is shown by the command flotilla, and by /admin/status.</noscript>
</body>
</html>
`
}
