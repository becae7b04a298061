/** Serves the console's static files. They contain no cluster data, so they need no token. */

import { createHash } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { errorMessage } from '../../../base/index.ts'
import { requireOwnFiles } from '../../../installation/index.ts'
import { rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { Handler, ParameterDefinition, RouteDefinition } from '../../openapi/route-definition.ts'

/** Allows only same-origin scripts, styles and requests, and prevents scripts from turning strings into markup. */
const POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

type Files = ReadonlyMap<string, ConsoleFile>

const folder: ParameterDefinition = { in: 'path', name: 'folder', description: 'A folder of modules', required: true }
const file: ParameterDefinition = { in: 'path', name: 'file', description: 'A file', required: true }
const inside: ParameterDefinition = { in: 'path', name: 'module', description: 'A file in it', required: true }

export function consoleRoutes(): RouteDefinition[] {
  const handlers = consoleHandlers()
  const common = { method: 'GET', access: 'open', tag: 'operating' } as const
  const page = {
    ...common,
    handler: handlers.page,
    responses: [{ status: 200, description: 'The page', content: [{ type: 'text/html; charset=utf-8' }] }],
  }
  const files = {
    ...common,
    handler: handlers.file,
    responses: [
      { status: 200, description: 'A script, style sheet or image', content: [{ type: 'text/javascript' }] },
      { status: 304, description: 'Not modified' },
      { status: 404, description: 'There is no such file' },
    ],
  }
  return [
    { ...page, path: '/console', operationId: 'showConsole', summary: 'The web console' },
    {
      ...common,
      path: '/console/',
      handler: handlers.aside,
      operationId: 'findConsole',
      summary: 'Redirect to the console',
      responses: [{ status: 308, description: 'A redirect to /console', headers: ['Location'] }],
    },
    {
      ...files,
      path: '/console/{file}',
      operationId: 'showConsoleFile',
      summary: 'A file of the console',
      parameters: [file],
    },
    {
      ...files,
      path: '/console/{folder}/{module}',
      operationId: 'showConsoleModule',
      summary: 'A module of the console',
      parameters: [folder, inside],
    },
    {
      ...files,
      path: '/console/{folder}/{subfolder}/{module}',
      operationId: 'showConsoleSubmodule',
      summary: 'A module in a subfolder of the console',
      parameters: [folder, { ...folder, name: 'subfolder' }, inside],
    },
  ]
}

async function readFiles(): Promise<Files> {
  const files = await consoleFiles().catch(() => undefined)
  try {
    requireOwnFiles()
  } catch (error) {
    const hint = 'Use the console of another store until then.'
    throw rejection('UNAVAILABLE', `the console cannot be loaded: ${errorMessage(error)}`, hint)
  }
  if (files === undefined) throw rejection('ROUTE_NOT_FOUND', 'this build has no console', 'Run npm run build.')
  return files
}

/** Handlers for the page, its assets and the redirect. They share one file cache. */
export function consoleHandlers(): { readonly page: Handler; readonly file: Handler; readonly aside: Handler } {
  let reading: Promise<Files> | undefined
  const files = (): Promise<Files> => {
    reading ??= readFiles().catch((error: unknown) => {
      // The console may still be built, so retry on the next request.
      reading = undefined
      throw error
    })
    return reading
  }
  return {
    page: async (exchange) => send(exchange, (await files()).get('')),
    // The page's links are relative to a path without the slash.
    aside: (exchange) => {
      exchange.header('Location', '../console')
      exchange.sendEmpty(308)
    },
    file: async (exchange) => {
      const segments = ['folder', 'subfolder', 'module', 'file'].map((name) => exchange.pathParameter(name))
      const name = segments.filter((segment) => segment !== '').join('/')
      send(exchange, (await files()).get(name))
    },
  }
}

function send(exchange: Exchange, file: ConsoleFile | undefined): void {
  if (file === undefined) throw rejection('ROUTE_NOT_FOUND', 'the console has no such file', 'Open /console.')
  exchange.header('ETag', file.etag)
  exchange.header('Vary', 'Accept-Encoding')
  exchange.header('X-Content-Type-Options', 'nosniff')
  exchange.header('Referrer-Policy', 'no-referrer')
  exchange.header('Content-Security-Policy', POLICY)
  // After an upgrade the page must not mix files of two versions.
  if (exchange.requestHeaders['if-none-match'] === file.etag) {
    exchange.header('Cache-Control', 'no-cache')
    exchange.sendEmpty(304)
    return
  }
  const takesGzip = /\bgzip\b/.test(exchange.requestHeaders['accept-encoding'] ?? '')
  if (takesGzip) exchange.header('Content-Encoding', 'gzip')
  exchange.sendBytes(200, file.contentType, takesGzip ? file.gzipped : file.bytes, 'no-cache')
}

interface ConsoleFile {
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
const STYLES = [
  'base.css',
  'controls.css',
  'parts.css',
  'dialogs.css',
  'views.css',
  'data.css',
  'charts.css',
  'narrow.css',
]

/**
 * Loads the console's modules and static assets into memory. Requests only look up this map and never reach the file
 * system.
 *
 * Files by path below `/console/`, with the page under the empty path. Rejects if the console has not been built.
 */
async function consoleFiles(): Promise<ReadonlyMap<string, ConsoleFile>> {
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
