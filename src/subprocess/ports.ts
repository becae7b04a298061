/** Allocates ports that remain usable while their server restarts. */
import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

/** Below the ephemeral range, where an outgoing connection could take the port while its server is down. */
const FIRST = 20_000
const LAST = 32_000

export function freePort(): Promise<number> {
  return freePortRange(1)
}

/** Returns the first of `count` consecutive free ports. */
export async function freePortRange(count: number): Promise<number> {
  for (;;) {
    const first = randomInt(FIRST, LAST)
    const ports = Array.from({ length: count }, (_, index) => first + index)
    if ((await Promise.all(ports.map(take))).every(Boolean)) return first
  }
}

async function take(port: number): Promise<boolean> {
  return (await reserve(port)) && (await isFree(port))
}

/**
 * Reserves the port against concurrent launchers by binding the UDP port of the same number until this process
 * exits. A server may take seconds to bind the TCP port.
 */
async function reserve(port: number): Promise<boolean> {
  const holder = createSocket('udp4')
  holder.unref()
  try {
    holder.bind({ port, address: '127.0.0.1', exclusive: true })
    await once(holder, 'listening')
    return true
  } catch {
    holder.close()
    return false
  }
}

async function isFree(port: number): Promise<boolean> {
  const probe = createServer()
  try {
    probe.listen(port, '127.0.0.1')
    await once(probe, 'listening')
    return true
  } catch {
    // The port is in use or reserved.
    return false
  } finally {
    probe.close()
  }
}
