/** Waits for servers to start, and reports their output if they do not. */
import { get } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ServerProcess } from './server-process.ts'

const POLL_INTERVAL_MS = 50
const READY_TIMEOUT_MS = 30_000
const PROBE_TIMEOUT_MS = 2000
/** The most time counted between two checks. A longer gap means that the machine was paused. */
const COUNTED_MS_MAX = 5_000

/** A deadline that excludes machine pauses. */
export class Deadline {
  #leftMs: number
  #checkedMs = performance.now()

  constructor(deadlineMs: number) {
    this.#leftMs = deadlineMs
  }

  isOver(): boolean {
    const nowMs = performance.now()
    this.#leftMs -= Math.min(COUNTED_MS_MAX, nowMs - this.#checkedMs)
    this.#checkedMs = nowMs
    return this.#leftMs < 0
  }
}

/** A server exited or timed out during start-up. */
export class LaunchError extends Error {}

/** Polls until `probe` returns true. A string is the reason why the servers are not ready yet. */
export async function waitUntilReady(
  servers: readonly ServerProcess[],
  probe: () => Promise<boolean | string>,
  timeoutMs = READY_TIMEOUT_MS,
): Promise<void> {
  const deadline = new Deadline(timeoutMs)
  for (;;) {
    const result = await probe()
    // Checked even after a successful probe, which may have reached another process on the same port.
    const exited = servers.find((server) => !server.isRunning)
    if (exited !== undefined) throw new LaunchError(`${exited.name} exited before becoming ready:\n${exited.output()}`)
    if (result === true) return
    if (deadline.isOver()) {
      const outputs = servers.map((server) => server.output()).join('\n')
      throw new LaunchError(`not ready after ${timeoutMs / 1000} s${result ? `: ${result}` : ''}\n${outputs}`)
    }
    await sleep(POLL_INTERVAL_MS)
  }
}

/** Waits until `/readyz` succeeds at every gateway address. */
export function waitUntilServing(
  servers: readonly ServerProcess[],
  addresses: readonly string[],
  timeoutMs: number,
): Promise<void> {
  const probe = async (): Promise<true | string> => {
    for (const address of addresses) {
      const response = await fetchText(`http://${address}/readyz`)
      if (response?.status !== 200) return `${address}: ${response?.body.slice(0, 300) ?? 'no response'}`
    }
    return true
  }
  return waitUntilReady(servers, probe, timeoutMs)
}

/** The status and body of a GET, or undefined without a response within 2 s. */
export function fetchText(url: string): Promise<{ status: number; body: string } | undefined> {
  return new Promise((resolve) => {
    const request = get(url, { timeout: PROBE_TIMEOUT_MS, agent: false }, (response) => {
      const parts: Buffer[] = []
      response.on('data', (part: Buffer) => parts.push(part))
      response.on('end', () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(parts).toString() }))
      response.on('error', () => resolve(undefined))
    })
    request.on('timeout', () => request.destroy())
    request.on('error', () => resolve(undefined))
  })
}
