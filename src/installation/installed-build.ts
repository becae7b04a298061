/**
 * Keeps a process from running the code of another build.
 *
 * A process loads code long after its start: it starts snapshot workers and machine processes, and imports parts of the
 * library on first use. A package manager may have replaced the files by then. The messages between threads have no
 * versions, so a worker of another build can misread its task and, for example, export a torn snapshot.
 *
 * Life cycle:
 * 1. The build compiles `BUILD_ID` into the code, and also records it in `dist/build-info.json`.
 * 2. Before a process loads more files, `requireOwnFiles` compares the two.
 * 3. The files can still change after that check. Each task therefore carries its sender's id, and each entry file
 *    calls `refuseOtherBuild`. The bundles' other files are named by their content.
 * 4. A store whose workers cannot start runs their tasks on its main thread. It reports `restart-required`.
 *
 * Invariant: a task runs only in the build that created it.
 *
 * Loading everything at the start would avoid the checks, but would slow down `openStore` and keep idle threads alive.
 */
import { readFileSync, unwatchFile, watchFile } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { BUILD_ID } from './build-id.ts'

const POLL_MS = 1_000

/** Whether `build-info.json` has ever been read. A deployment may leave it out, so only then does its absence count. */
let hasBuildInfo = false

/** Returns undefined if the sources run without a build, or inside an application's bundle. */
function buildInfoFile(): string | undefined {
  // A CommonJS bundle has no module URL.
  const url: string | undefined = import.meta.url
  const [, dist] = /^(file:.*\/)src\/installation\/installed-build\.js$/.exec(url ?? '') ?? []
  return BUILD_ID === 'source' || dist === undefined ? undefined : fileURLToPath(`${dist}build-info.json`)
}

/** A file that is only partly written names no build. */
function namesOwnBuild(text: string): boolean {
  return text.includes(JSON.stringify(BUILD_ID))
}

function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT'
}

/** Returns undefined if that is unknown. */
function hasOwnFiles(): boolean | undefined {
  try {
    const file = buildInfoFile()
    if (file === undefined) return undefined
    const text = readFileSync(file, 'utf8')
    hasBuildInfo = true
    return namesOwnBuild(text)
  } catch (error) {
    return hasBuildInfo && isMissing(error) ? false : undefined
  }
}

/** Throws if the files are known to have been replaced. Call it before loading any of the package's files. */
export function requireOwnFiles(): void {
  if (hasOwnFiles() === false)
    throw new Error("flotilla's files have been replaced or removed since this process started; restart the process")
}

/** Throws unless the sender of a task runs this build. */
export function refuseOtherBuild(sender: string): void {
  if (sender !== BUILD_ID)
    throw new Error('another build of flotilla has been installed since this store started; restart the store')
}

/**
 * Calls `onChange` when the package's files have been replaced or removed, and when this build has been restored. It
 * does not keep the process alive. Returns a function that stops it.
 */
export function watchInstallation(onChange: (isReplaced: boolean) => void): () => void {
  const file = buildInfoFile()
  if (file === undefined || hasOwnFiles() === undefined) return () => {}
  let isReplaced = false
  let lastCheck = 0
  const check = async (): Promise<void> => {
    const id = ++lastCheck
    const isOwn = await readFile(file, 'utf8').then(namesOwnBuild, (error) => !isMissing(error) && !isReplaced)
    if (id !== lastCheck || isReplaced === !isOwn) return
    isReplaced = !isOwn
    onChange(isReplaced)
  }
  const listener = (): void => void check()
  watchFile(file, { persistent: false, interval: POLL_MS }, listener)
  listener()
  return () => {
    lastCheck++
    unwatchFile(file, listener)
  }
}
