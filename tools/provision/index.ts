/**
 * Writes the files of a cluster that uses TLS throughout, without contacting any host.
 *
 * `initCluster` creates a folder with a CA, an inventory and one folder per host. `addHost` and `renewCertificates` read
 * the first two. The CA's key and the admin token never enter a host's folder, and only the inventory is ever replaced.
 *
 * A host's gateway and broker share one certificate, which names the host and then the further names of the cluster.
 * Brokers grant nothing by name, but a broker is recognised by its host. A further name is therefore never a host.
 */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import path from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { CliError, EXIT, shellPath, shellWord, UsageError } from '../cli/index.ts'
import { hashOf, newToken } from '../commands/config/token.ts'
import {
  checkAuthority,
  createAuthority,
  expiryOf,
  extendAuthority,
  issue,
  type KeyPair,
  validFor,
} from './authority.ts'
import { below, type Files, plain, secret, writeFolder } from './folder.ts'
import { certificateFiles, hostFiles, renewalScript } from './host-files.ts'
import { addressOf, isLoopback, parseHost, parseHosts } from './hosts.ts'
import {
  INVENTORY_FILE,
  type Inventory,
  inventoryFile,
  type Member,
  readInventory,
  readText,
  replaceInventory,
} from './inventory.ts'

/** The lifetime of the certificates to issue. */
interface Lifetime {
  readonly days: number
  readonly nowMs: number
}

/** Changes to the further names. Each is a list with commas. */
interface NameFlags {
  readonly names?: string | undefined
  readonly removeNames?: string | undefined
}

export interface Provisioned {
  readonly cluster: string
  /** The further names in the new certificates. */
  readonly names: readonly string[]
  readonly hosts: readonly (Member & { readonly folder: string })[]
  /** When the new certificates expire, in ISO 8601. */
  readonly expires: string
  /** What remains to be done, in order. Commands are on indented lines. */
  readonly steps: readonly string[]
  readonly warnings: readonly string[]
}

const HOSTS_MIN = 3
const PASSWORD_BYTES = 32
const CLIENT_FOLDER = 'nats-client'

/** With `join`, no store bootstraps, and the first host brings the directory of an `openStore`. */
export async function initCluster(
  out: string,
  {
    hosts,
    cluster,
    ports,
    join,
    ...flags
  }: Pick<Inventory, 'cluster' | 'ports'> & NameFlags & { readonly hosts: string; readonly join: boolean },
  lifetime: Lifetime,
): Promise<Provisioned> {
  const members = parseHosts('--hosts', hosts).map((host, index) => ({ store: `s${index + 1}`, host }))
  if (members.length < HOSTS_MIN)
    throw new UsageError(`--hosts must name at least ${HOSTS_MIN} hosts, so that the cluster survives the loss of one`)
  if (new Set(Object.values(ports)).size < Object.keys(ports).length)
    throw new UsageError('--gateway-port, --nats-port and --route-port must differ')
  const token = newToken()
  const inventory = withNames(flags, {
    format: 1,
    cluster,
    ports,
    natsPassword: randomBytes(PASSWORD_BYTES).toString('hex'),
    routePassword: randomBytes(PASSWORD_BYTES).toString('hex'),
    adminTokenHash: hashOf(token),
    lastStore: members.length,
    members,
  })
  const role = join ? 'growing' : 'initial'
  const configurations = members.map((member) => below(member.store, hostFiles(inventory, member, role)))
  const copy = `Close the store of openStore, and copy its directory to ${members[0]?.host}. There, run:\n  sudo cp -aT DIRECTORY /var/lib/flotilla`
  const forbid =
    'Once it is healthy, forbid a second bootstrap. On each host, run:\n  echo FLOTILLA_CLUSTER__JOIN=true | sudo tee -a /etc/flotilla/environment'
  const authority = await createAuthority(cluster, lifetime.nowMs)
  const result = resultOf(out, inventory, authority, lifetime, [
    ...(join ? [copy] : []),
    ...installationSteps(inventory),
    `Check the cluster from this machine:\n  . ${shellWord(path.resolve(out, 'admin.env'))}\n  flotilla status`,
    ...(join ? [] : [forbid]),
    `Keep ${out} private, and back it up. It holds the CA's key and the admin token, and you need it to add a host or renew the certificates.`,
  ])
  writeFolder(out, {
    ...Object.assign({}, ...configurations),
    ...(await allCertificates(authority, inventory, lifetime)),
    'ca.crt': plain(authority.certificate),
    'ca.key': secret(authority.key),
    [INVENTORY_FILE]: inventoryFile(inventory),
    'admin.env': secret(environmentOf(out, inventory, token)),
    'README.txt': plain(`${report(result)}\n`),
  })
  return result
}

/** `replaced` is the id of a store to drop from the inventory, which frees its host. */
export async function addHost(
  folder: string,
  { host, replaced, ...flags }: NameFlags & { readonly host: string; readonly replaced: string | undefined },
  lifetime: Lifetime,
): Promise<Provisioned> {
  const before = readInventory(folder)
  const member = { store: `s${before.lastStore + 1}`, host: parseHost(host) }
  const kept = before.members.filter(({ store }) => store !== replaced)
  if (replaced !== undefined && kept.length === before.members.length)
    throw new UsageError(`--replace must be one of ${kept.map(({ store }) => store).join(', ')}`)
  const holder = kept.find((other) => other.host === member.host)?.store
  if (holder !== undefined)
    throw new UsageError(`${member.host} already has the store ${holder}; if its data is lost, add --replace ${holder}`)
  const inventory = withNames(flags, { ...before, lastStore: before.lastStore + 1, members: [...kept, member] })
  const authority = await readAuthority(folder)
  if (expiryOf(authority).getTime() <= lifetime.nowMs)
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `${path.join(folder, 'ca.crt')} has expired`, [
      `flotilla cluster renew ${shellPath(folder)} --out NEW_FOLDER`,
    ])
  const pair = await issue(authority, member.store, validFor(lifetime.days, lifetime.nowMs), namesOf(inventory, member))
  const target = path.join(folder, member.store)
  writeFolder(
    target,
    { ...hostFiles(inventory, member, 'joining'), ...certificateFiles(authority.certificate, pair) },
    `if ${INVENTORY_FILE} does not list ${member.store}, an add-host was interrupted: delete the folder. Then repeat the command`,
  )
  record(folder, inventory, target)
  const retire = `Retire the old store:\n  flotilla store decommission ${replaced} --wait -y\n  flotilla store forget ${replaced}`
  const isReused = before.members.some((other) => other.host === member.host)
  const clear = `On ${member.host}, stop the old services and move their files aside:\n  sudo systemctl stop flotilla flotilla-nats\n  sudo mv -T /etc/flotilla /etc/flotilla.${replaced}\n  sudo mv -T /var/lib/flotilla /var/lib/flotilla.${replaced}`
  const update = `Replace the first line of ${path.join(folder, 'admin.env')} with:\n  export FLOTILLA_ENDPOINT=${shellWord(endpointsOf(inventory))}`
  const spread = `Put the new names in the certificates of the other hosts:\n  flotilla cluster renew ${shellPath(folder)} --out NEW_FOLDER`
  const result = resultOf(folder, inventory, authority, lifetime, [
    ...(isReused ? [clear] : []),
    ...installationSteps(inventory),
    ...(isReused ? [] : [update]),
    `Check that ${member.store} has joined:\n  flotilla store ls`,
    ...(replaced === undefined ? [] : [retire]),
    ...(isDeepStrictEqual(inventory.names, before.names) ? [] : [spread]),
  ])
  return { ...result, hosts: result.hosts.slice(-1) }
}

export async function renewCertificates(
  folder: string,
  out: string,
  flags: NameFlags,
  lifetime: Lifetime,
): Promise<Provisioned> {
  const before = readInventory(folder)
  const inventory = withNames(flags, before)
  const authority = await readAuthority(folder)
  const extended = { ...authority, certificate: await extendAuthority(authority, lifetime.nowMs) }
  const result = resultOf(out, inventory, authority, lifetime, [
    'Copy each folder to its host. There, install the certificate and reload both services:\n  sudo sh FOLDER/renew.sh',
    `Give native clients and storeless gateways, if you have any, the files of ${path.join(out, CLIENT_FOLDER)}.`,
  ])
  writeFolder(out, {
    ...Object.assign(
      {},
      ...inventory.members.map(({ store }) => below(store, renewalScript(inventory.cluster, store))),
    ),
    ...(await allCertificates(extended, inventory, lifetime)),
    'ca.crt': plain(extended.certificate),
    'README.txt': plain(`${report(result)}\n`),
  })
  if (!isDeepStrictEqual(inventory, before)) record(folder, inventory, out)
  return result
}

/** Applies the flags to the further names. Throws UsageError if one of the result is a member's host. */
function withNames(flags: NameFlags, { names: before = [], ...inventory }: Inventory): Inventory {
  const added = flags.names === undefined ? [] : parseHosts('--names', flags.names)
  const removed = flags.removeNames === undefined ? [] : parseHosts('--remove-names', flags.removeNames)
  const unknown = removed.find((name) => !before.includes(name))
  if (unknown !== undefined)
    throw new UsageError(`${unknown} is not among the further names (${before.join(', ') || 'none'})`)
  const names = [...new Set([...before.filter((name) => !removed.includes(name)), ...added])]
  const member = inventory.members.find(({ host }) => names.includes(host))
  if (member !== undefined)
    throw new UsageError(
      `${member.host} cannot be both the host of ${member.store} and a further name, because every host could then pose as its broker; use another name for one of them`,
    )
  return names.length === 0 ? inventory : { ...inventory, names }
}

function namesOf({ names = [] }: Inventory, { host }: Member): string[] {
  return [host, ...names]
}

/** Replaces the inventory. If that fails, deletes the folder `written`, which depends on the new one. */
function record(folder: string, inventory: Inventory, written: string): void {
  try {
    replaceInventory(folder, inventory)
  } catch (error) {
    rmSync(written, { recursive: true, force: true })
    throw error
  }
}

export function report({ cluster, names, hosts, expires, steps }: Provisioned): string {
  return [
    `Files for cluster ${cluster}, with certificates that expire on ${expires.slice(0, 10)}:`,
    ...hosts.map(({ folder, host }) => `  ${folder}  for ${host}`),
    ...(names.length === 0 ? [] : [`Each certificate also names ${names.join(', ')}.`]),
    '',
    ...steps.map((step, index) => `${index + 1}. ${step.replaceAll('\n', '\n   ')}`),
  ].join('\n')
}

async function readAuthority(folder: string): Promise<KeyPair> {
  const authority = { certificate: readText(folder, 'ca.crt'), key: readText(folder, 'ca.key') }
  await checkAuthority(authority).catch(() => {
    throw new CliError(EXIT.failed, 'INVALID_ARGUMENT', `ca.crt and ca.key in ${folder} are damaged or do not match`)
  })
  return authority
}

async function allCertificates(authority: KeyPair, inventory: Inventory, lifetime: Lifetime): Promise<Files> {
  const validity = validFor(lifetime.days, lifetime.nowMs)
  const filesOf = async (name: string, hosts?: readonly string[]): Promise<Files> =>
    below(name, certificateFiles(authority.certificate, await issue(authority, name, validity, hosts)))
  const folders = await Promise.all([
    filesOf(CLIENT_FOLDER),
    ...inventory.members.map((member) => filesOf(member.store, namesOf(inventory, member))),
  ])
  return Object.assign({}, ...folders)
}

function endpointsOf({ members, ports }: Inventory): string {
  return members.map(({ host }) => `https://${addressOf(host, ports.gateway)}`).join(',')
}

function environmentOf(out: string, inventory: Inventory, token: string): string {
  return Object.entries({
    FLOTILLA_ENDPOINT: endpointsOf(inventory),
    FLOTILLA_CA: path.resolve(out, 'ca.crt'),
    FLOTILLA_TOKEN: token,
  })
    .map(([name, value]) => `export ${name}=${shellWord(value)}\n`)
    .join('')
}

function installationSteps({ ports }: Inventory): string[] {
  return [
    "On each host above, install Node, nats-server 2.9 or later and Flotilla, and stop the NATS package's own service, if it has one:\n  sudo npm install --global --prefix /usr ./flotilla-*.tgz\n  sudo systemctl disable --now nats-server",
    `Open the ports ${ports.nats} and ${ports.route} between all hosts, and ${ports.gateway} to clients.`,
    'Copy each folder to its host. There, install and start the services, and then delete the copy:\n  sudo sh FOLDER/install.sh',
  ]
}

function resultOf(
  out: string,
  { cluster, members, names = [] }: Inventory,
  authority: KeyPair,
  { days, nowMs }: Lifetime,
  steps: readonly string[],
): Provisioned {
  const { notAfter } = validFor(days, nowMs)
  const end = expiryOf(authority)
  const warnings: string[] = []
  if (end < notAfter)
    warnings.push(
      `the CA's certificate expires first, on ${end.toISOString().slice(0, 10)}; replace every copy of ca.crt with the one that flotilla cluster renew writes`,
    )
  const local = members.filter(({ host }) => isLoopback(host))
  if (local.length > 0 && local.length < members.length)
    warnings.push(`${local[0]?.host} is a loopback address, which other machines cannot reach`)
  return {
    cluster,
    names,
    hosts: members.map((member) => ({ ...member, folder: path.join(out, member.store) })),
    expires: notAfter.toISOString(),
    steps,
    warnings,
  }
}
