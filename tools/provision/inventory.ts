/**
 * `cluster.json`, which records what later commands need to configure a further host.
 *
 * | Field | Content |
 * |---|---|
 * | `format` | 1 |
 * | `cluster` | `cluster.id` |
 * | `ports` | The ports `gateway`, `nats` and `route`, which are the same on all hosts |
 * | `natsPassword`, `routePassword` | Hexadecimal |
 * | `adminTokenHash` | As in `gateway.tokens` |
 * | `lastStore` | The number in the last store id. Ids are never reused |
 * | `members` | A list of `store` and `host` |
 * | `names` | Optional. The further names in every host's certificate |
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { CliError, EXIT, fileError } from '../cli/index.ts'
import { type File, secret } from './folder.ts'
import { parseHost } from './hosts.ts'

export const INVENTORY_FILE = 'cluster.json'

export interface Member {
  readonly store: string
  readonly host: string
}

export interface Inventory {
  readonly format: 1
  readonly cluster: string
  readonly ports: { readonly gateway: number; readonly nats: number; readonly route: number }
  readonly natsPassword: string
  readonly routePassword: string
  readonly adminTokenHash: string
  readonly lastStore: number
  readonly members: readonly Member[]
  readonly names?: readonly string[]
}

export function inventoryFile(inventory: Inventory): File {
  return secret(`${JSON.stringify(inventory, null, 2)}\n`)
}

/** Reads a file of a cluster's folder. */
export function readText(folder: string, name: string): string {
  const file = path.join(folder, name)
  try {
    return readFileSync(file, 'utf8')
  } catch (error) {
    throw fileError('read', file, error)
  }
}

export function readInventory(folder: string): Inventory {
  const text = readText(folder, INVENTORY_FILE)
  try {
    const inventory: Inventory = JSON.parse(text)
    if (isValid(inventory)) return inventory
  } catch {
    // The parser's message could quote a password.
  }
  const file = path.join(folder, INVENTORY_FILE)
  throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${file} is damaged, or was written by a later release`)
}

/** May throw if a field is missing. */
function isValid(inventory: Inventory): boolean {
  const { format, cluster, ports, natsPassword, routePassword, adminTokenHash, lastStore, members } = inventory
  return (
    format === 1 &&
    [cluster, natsPassword, routePassword].every((word) => word.match(/^[\w-]+$/)) &&
    typeof adminTokenHash === 'string' &&
    [ports.gateway, ports.nats, ports.route, lastStore].every((number) => Number.isInteger(number) && number > 0) &&
    (inventory.names ?? []).every((name) => parseHost(name) === name) &&
    members.length > 0 &&
    members.every(({ store, host }) => Number(/^s(\d+)$/.exec(store)?.[1]) <= lastStore && parseHost(host) === host)
  )
}

export function replaceInventory(folder: string, inventory: Inventory): void {
  const file = path.join(folder, INVENTORY_FILE)
  const staged = `${file}.${process.pid}`
  const { text, mode } = inventoryFile(inventory)
  try {
    writeFileSync(staged, text, { mode, flag: 'wx', flush: true })
    renameSync(staged, file)
  } catch (error) {
    rmSync(staged, { force: true })
    throw fileError('written', file, error)
  }
}
