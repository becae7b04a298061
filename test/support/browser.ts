/**
 * Runs the installed Chromium through playwright-core for console tests. Pages record their errors, and screenshots go
 * to an ignored folder.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import path from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { keepNetworkSteady } from './network-lock.ts'
import { ROOT } from './places.ts'

const PICTURES = path.join(ROOT, '.artifacts', 'console')
const NAMES = ['chromium', 'chromium-browser', 'google-chrome']
/** After a slow refresh, the console waits up to 30 s before the next one. */
const PATIENCE_MS = 45_000

export const CHROMIUM_ABSENT = 'SKIPPED: browser tests require chromium on PATH or CHROMIUM_BIN'

/** The path of the binary: `CHROMIUM_BIN`, else the first on PATH. */
export function findChromium(): string | undefined {
  const chosen = process.env.CHROMIUM_BIN
  if (chosen !== undefined && chosen !== '') return isExecutable(chosen) ? chosen : undefined
  const folders = (process.env.PATH ?? '').split(path.delimiter)
  return NAMES.flatMap((name) => folders.map((folder) => path.join(folder, name))).find(isExecutable)
}

export interface Viewer {
  readonly page: Page
  /** Script errors, failed loads, and errors and warnings in the browser console. */
  readonly complaints: string[]
  /** Permanently ignores this error response, because pages poll and the browser reports asynchronously. */
  expectRefusal(status: number, path: string): void
}

export interface ViewerOptions {
  readonly dark?: boolean
  readonly phone?: boolean
  /** Accepts a certificate from the tests' own authority. */
  readonly trustsAnyCertificate?: boolean
}

export async function launchBrowser(binary: string): Promise<Browser> {
  mkdirSync(PICTURES, { recursive: true })
  const release = await keepNetworkSteady()
  try {
    // Chromium's sandbox does not work as root, and only our own pages are loaded.
    const browser = await chromium.launch({ executablePath: binary, args: ['--no-sandbox'] })
    return browser.once('disconnected', release)
  } catch (error) {
    release()
    throw error
  }
}

export async function openViewer(browser: Browser, options: ViewerOptions = {}): Promise<Viewer> {
  const context = await browser.newContext({
    viewport: options.phone === true ? { width: 375, height: 812 } : { width: 1280, height: 860 },
    colorScheme: options.dark === true ? 'dark' : 'light',
    ignoreHTTPSErrors: options.trustsAnyCertificate === true,
    reducedMotion: 'reduce',
    // An offset that is not a whole hour exposes any use of local time.
    timezoneId: 'Asia/Kathmandu',
  })
  context.setDefaultTimeout(PATIENCE_MS)
  const page = await context.newPage()
  const complaints: string[] = []
  page.on('pageerror', (error) => complaints.push(String(error.stack)))
  const expected = new Set<string>()
  page.on('console', (message) => {
    if (message.type() !== 'error' && message.type() !== 'warning') return
    const { url } = message.location()
    const status = /responded with a status of (\d+)/.exec(message.text())?.[1]
    if (!expected.has(`${status} ${URL.parse(url)?.pathname}`)) complaints.push(`${message.text()} at ${url}`)
  })
  return { page, complaints, expectRefusal: (status, path) => expected.add(`${status} ${path}`) }
}

export async function picture({ page }: Viewer, name: string): Promise<void> {
  await page.screenshot({ path: path.join(PICTURES, `${name}.png`) })
}

export async function nextFrame(page: Page): Promise<void> {
  await page.evaluate('new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))')
}

/** Fails if the page overflows horizontally. */
export async function assertFits({ page }: Viewer, name: string): Promise<void> {
  const over = await page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth')
  assert.equal(over, 0, `${name} is ${over} pixels wider than the window`)
}

/** Compiles the console if its build is stale. `npm test` has already done so. */
export function buildConsole(): void {
  const built = path.join(ROOT, 'dist', 'src', 'console', 'main.js')
  const sources = path.join(ROOT, 'src', 'console')
  const newestMs = Math.max(
    ...readdirSync(sources, { recursive: true, encoding: 'utf8' }).map(
      (name) => statSync(path.join(sources, name)).mtimeMs,
    ),
  )
  if (existsSync(built) && statSync(built).mtimeMs >= newestMs) return
  const compiler = path.join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc')
  const { status, stdout } = spawnSync(process.execPath, [compiler, '-p', path.join(sources, 'tsconfig.build.json')], {
    encoding: 'utf8',
  })
  assert.equal(status, 0, stdout)
}

function isExecutable(file: string): boolean {
  try {
    accessSync(file, constants.X_OK)
    return true
  } catch {
    // Missing or not executable.
    return false
  }
}
