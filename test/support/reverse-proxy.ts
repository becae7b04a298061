/** Runs nginx or Apache httpd, with compression enabled, in front of a gateway for the duration of a test. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { accessSync, constants, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { freePort } from '../../tools/dev/cluster/ports.ts'

export type ProxyKind = 'nginx' | 'apache2'

const MODULES = '/usr/lib/apache2/modules'

/** Uses `NGINX_BIN` or `APACHE2_BIN`, or searches PATH and the sbin directories where Debian installs them. */
export function findProxy(kind: ProxyKind): string | undefined {
  const chosen = process.env[`${kind.toUpperCase()}_BIN`]
  if (chosen !== undefined && chosen !== '') return isExecutable(chosen) ? chosen : undefined
  const directories = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/usr/local/sbin']
  return directories.map((directory) => join(directory, kind)).find(isExecutable)
}

/** Resolves with the proxy's URL once it listens. `directives` are for nginx, which also serves the gateway below `/proxied`. */
export async function startProxy(
  t: TestContext,
  kind: ProxyKind,
  gatewayPort: number,
  directives: readonly string[] = [],
): Promise<string> {
  const program = findProxy(kind)
  if (program === undefined) throw new Error(`${kind} is not installed`)
  const directory = mkdtempSync(join(tmpdir(), `flotilla-${kind}-`))
  const port = await freePort()
  const file = join(directory, 'proxy.conf')
  const isNginx = kind === 'nginx'
  writeFileSync(
    file,
    (isNginx ? nginxLines(directory, port, gatewayPort, directives) : apacheLines(directory, port, gatewayPort)).join(
      '\n',
    ),
  )
  const words = isNginx ? ['-c', file, '-e', join(directory, 'error.log')] : ['-f', file, '-DFOREGROUND']
  const child = spawn(program, words, { stdio: 'ignore' })
  t.after(() => end(child).then(() => rmSync(directory, { recursive: true, force: true })))
  while (!(await isListening(port))) {
    if (child.exitCode !== null) throw new Error(`${kind} ended: ${readFileSync(join(directory, 'error.log'), 'utf8')}`)
    await delay(20)
  }
  return `http://127.0.0.1:${port}`
}

function nginxLines(directory: string, port: number, gatewayPort: number, directives: readonly string[]): string[] {
  const folders = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
  return [
    `daemon off; master_process off; pid ${directory}/pid; events {}`,
    'http {',
    `access_log off; ${folders.map((name) => `${name}_temp_path ${directory}/${name};`).join(' ')}`,
    'gzip on; gzip_types *; gzip_min_length 1; gzip_proxied any;',
    // Two upstreams make nginx repeat failed requests.
    `upstream gateways { ${`server 127.0.0.1:${gatewayPort} max_fails=0; `.repeat(2)}}`,
    ...directives,
    `server { listen 127.0.0.1:${port}; location / { proxy_pass http://gateways; proxy_set_header Host $http_host; }`,
    'location /proxied/ { proxy_pass http://gateways/; proxy_set_header Host $http_host; }',
    // No file exists here.
    `location /static/ { root ${directory}; } }`,
    '}',
  ]
}

function apacheLines(directory: string, port: number, gatewayPort: number): string[] {
  const modules = ['mpm_event', 'authz_core', 'proxy', 'proxy_http', 'filter', 'deflate']
  return [
    `ServerRoot ${directory}`,
    'ServerName localhost',
    `PidFile ${directory}/pid`,
    `DefaultRuntimeDir ${directory}`,
    `ErrorLog ${directory}/error.log`,
    `Listen 127.0.0.1:${port}`,
    ...modules.map((name) => `LoadModule ${name}_module ${MODULES}/mod_${name}.so`),
    // Without these it does not run as root.
    ...(process.getuid?.() === 0 ? ['User www-data', 'Group www-data'] : []),
    'SetOutputFilter DEFLATE',
    'ProxyPreserveHost On',
    `ProxyPass / http://127.0.0.1:${gatewayPort}/ nocanon`,
  ]
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = once(child, 'exit')
  child.kill('SIGTERM')
  await exited
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    socket.on('connect', () => resolve(true))
    socket.on('error', () => resolve(false))
    socket.on('connect', () => socket.destroy())
  })
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}
