/** Runs three-host scenarios one after another, each in its own network namespace, which has no route outside. */
import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { findNatsServer } from '../../cluster/nats-server.ts'

const PROGRAM = path.join(import.meta.dirname, `run-scenario${path.extname(import.meta.filename)}`)
const UNSHARE = process.getuid?.() === 0 ? ['--net'] : ['--net', '--map-root-user']
const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` }

/** Returns why this machine cannot run the scenarios, or undefined if it can. */
export function missingRequirement(): string | undefined {
  if (findNatsServer() === undefined) return 'the scenarios require nats-server on PATH or in NATS_SERVER_BIN'
  const { status } = spawnSync('unshare', [...UNSHARE, 'sh', '-c', 'ip link && nft list tables'], { env })
  return status === 0 ? undefined : 'the scenarios require Linux network namespaces, iproute2 and nftables'
}

/** Returns the names of the scenarios that failed. */
export function runScenarios(names: readonly string[], seed: number): readonly string[] {
  return names.filter((name) => {
    const command = [...UNSHARE, process.execPath, ...process.execArgv, PROGRAM, name, String(seed)]
    return spawnSync('unshare', command, { env, stdio: 'inherit' }).status !== 0
  })
}
