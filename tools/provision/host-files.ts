/** The files that one host installs. The units, the scripts and the broker's limits come from `tools/deploy`. */
import { readFileSync } from 'node:fs'
import { assert } from '../../src/base/index.ts'
import { composeFile } from '../../src/config/index.ts'
import { configurationError } from '../cli/configuration-error.ts'
import { COMMENTS, HEADING, withFlagNames } from '../commands/config/init-settings.ts'
import type { KeyPair } from './authority.ts'
import { type File, type Files, plain, secret } from './folder.ts'
import { addressOf, listenAddressOf } from './hosts.ts'
import type { Inventory, Member } from './inventory.ts'

/** The templates are not compiled, so the compiled tree is one level further from them. */
const TEMPLATES = new URL(import.meta.url.endsWith('.ts') ? '../deploy/' : '../../../tools/deploy/', import.meta.url)
const TLS = { certFile: '/etc/flotilla/tls.crt', keyFile: '/etc/flotilla/tls.key' }
const CA_FILE = '/etc/flotilla/ca.crt'
const CHECK = 'check-certificates.mjs'
const NATS_USER = 'flotilla'
const UNPRIVILEGED_PORT_MIN = 1024

function template(name: string): string {
  return readFileSync(new URL(name, TEMPLATES), 'utf8')
}

export function certificateFiles(authority: string, { certificate, key }: KeyPair): Files {
  return { 'ca.crt': plain(authority), 'tls.crt': plain(certificate), 'tls.key': secret(key) }
}

/** The script compares `server-name` with the installed `nats.conf`, to refuse the folder of another host. */
export function renewalScript(cluster: string, store: string): Files {
  return { ...script('renew.sh'), 'server-name': plain(`${cluster}-${store}\n`) }
}

function script(name: string): Files {
  return { [name]: plain(template(name)), [CHECK]: plain(template(CHECK)) }
}

/**
 * An `initial` member bootstraps the cluster with all members of the inventory. A `growing` one joins the directory of an
 * `openStore` and raises its replication factor. A `joining` one is added to a running cluster.
 */
export type Role = 'initial' | 'growing' | 'joining'

/** Everything but the certificates. */
export function hostFiles(inventory: Inventory, member: Member, role: Role): Files {
  const { gateway, nats, route } = inventory.ports
  return {
    'flotilla.yaml': storeConfiguration(inventory, member, role),
    'nats.conf': brokerConfiguration(inventory, member),
    'flotilla.service': unit('flotilla.service', [gateway]),
    'flotilla-nats.service': unit('flotilla-nats.service', [nats, route]),
    ...script('install.sh'),
  }
}

/** A service has no capabilities, unless it listens on a privileged port. */
function unit(name: string, ports: readonly number[]): File {
  const granted = 'CapabilityBoundingSet=CAP_NET_BIND_SERVICE\nAmbientCapabilities=CAP_NET_BIND_SERVICE'
  const isPrivileged = ports.some((port) => port < UNPRIVILEGED_PORT_MIN)
  return plain(isPrivileged ? template(name).replace(/^CapabilityBoundingSet=$/m, granted) : template(name))
}

function storeConfiguration(inventory: Inventory, { store, host }: Member, role: Role): File {
  const { cluster, members, ports } = inventory
  const composed = composeFile({
    flags: {
      'cluster.id': cluster,
      ...(role === 'initial'
        ? { 'cluster.bootstrap.stores': members.map((member) => member.store).join(',') }
        : { 'cluster.join': 'true' }),
      ...(role === 'growing' ? { 'placement.replicas': '3' } : {}),
      'store.id': store,
      'store.dir': '/var/lib/flotilla',
      'transport.servers': JSON.stringify(members.map((member) => `tls://${addressOf(member.host, ports.nats)}`)),
      'transport.embedded': 'false',
      'transport.tls': JSON.stringify({ ...TLS, caFile: CA_FILE }),
      'transport.user': NATS_USER,
      'transport.password': inventory.natsPassword,
      'gateway.listen': listenAddressOf(host, ports.gateway),
      'gateway.advertise': addressOf(host, ports.gateway),
      'gateway.tls': JSON.stringify(TLS),
      'gateway.tokens': JSON.stringify([{ name: 'admin', role: 'admin', hash: inventory.adminTokenHash }]),
      'observability.log.format': 'json',
    },
    always: ['store.labels'],
    heading: HEADING.replace('flotilla init', 'flotilla cluster'),
    comments: {
      ...COMMENTS,
      'cluster.bootstrap.stores':
        'The initial members. Never change the list: add hosts with `flotilla cluster add-host`.',
    },
  })
  if (!composed.ok) throw configurationError(composed.errors.map(withFlagNames), ['flotilla cluster init --help'])
  return secret(composed.text)
}

function brokerConfiguration(inventory: Inventory, { store, host }: Member): File {
  const { cluster, members, ports, natsPassword, routePassword } = inventory
  const limits = /^# Flotilla frames.*?^max_connections: \d+$/ms.exec(template('nats.conf'))?.[0]
  assert(limits !== undefined, 'the template nats.conf has no limits')
  const tls = [`cert_file: "${TLS.certFile}"`, `key_file: "${TLS.keyFile}"`, `ca_file: "${CA_FILE}"`, 'verify: true']
  const routes = members
    .filter((member) => member.store !== store)
    .map((member) => `"nats-route://route:${routePassword}@${addressOf(member.host, ports.route)}"`)
  const subjects = `"flotilla.${cluster}.>", "flotilla.hello.>", "flotilla.hello"`
  return secret(`# The NATS server beside store ${store}. Check your edits with: nats-server -c /etc/flotilla/nats.conf -t

server_name: "${cluster}-${store}"
listen: "${listenAddressOf(host, ports.nats)}"
client_advertise: "${addressOf(host, ports.nats)}"

${limits}

tls {
  ${tls.join('\n  ')}
}

cluster {
  name: "${cluster}"
  listen: "${listenAddressOf(host, ports.route)}"
  advertise: "${addressOf(host, ports.route)}"
  tls {
    ${tls.join('\n    ')}
  }
  authorization { user: route, password: "${routePassword}", timeout: 5 }
  routes: [
    ${routes.join('\n    ')}
  ]
}

authorization {
  timeout: 5
  users: [
    {
      user: ${NATS_USER}
      password: "${natsPassword}"
      permissions: {
        # A feed also needs its own subjects, "$JS.API.STREAM.NAMES" and "$JS.API.STREAM.INFO.*".
        publish: [ ${subjects} ]
        subscribe: [ ${subjects} ]
      }
    }
  ]
}
`)
}
