/**
 * The network between three hosts, inside a private network namespace. Each connection from one host to another's
 * broker passes through a relay with its own port. nftables drops packets by port, so TCP sees real loss, and the relay
 * adds delay and limits bandwidth, which needs no netem in the kernel.
 */
import { execFileSync } from 'node:child_process'
import { connect, createServer, type Socket } from 'node:net'

export const HOSTS = [0, 1, 2] as const

export interface Link {
  readonly kind: 'client' | 'route'
  readonly from: number
  readonly to: number
}

const LINKS: readonly Link[] = (['client', 'route'] as const).flatMap((kind) =>
  HOSTS.flatMap((from) => HOSTS.map((to) => ({ kind, from, to }))),
)
const SEGMENT_BYTES = 8 * 1024

export function brokerPort(kind: Link['kind'], host: number): number {
  return (kind === 'client' ? 4200 : 6200) + host
}

export function linkPort({ kind, from, to }: Link): number {
  return brokerPort(kind, to) + 10 * (from + 1)
}

export function touches(host: number): (link: Link) => boolean {
  return ({ from, to }) => from !== to && (from === host || to === host)
}

export class Links {
  /** The one-way delay between two hosts. */
  delayMs = 0
  /** Of each connection between two hosts, in each direction. */
  bytesPerSecond = Number.POSITIVE_INFINITY
  /** Links that refuse new connections, which decides where processes connect first. */
  refuses: (link: Link) => boolean = () => false

  /** Must be called only inside the scenario's own network namespace. */
  constructor() {
    execFileSync('ip', ['link', 'set', 'lo', 'up', 'mtu', '1500'])
    nft('add table inet chaos; add chain inet chaos input { type filter hook input priority 0; }')
    for (const link of LINKS)
      createServer({ noDelay: true }, (socket) => this.#accept(link, socket)).listen(linkPort(link), '127.0.0.1')
  }

  /** Silently drops this share of the packets of the matching links, in both directions. */
  drop(matches: (link: Link) => boolean, percent = 100): void {
    const ports = LINKS.filter(matches).map(linkPort).join(',')
    const chance = percent < 100 ? `numgen random mod 100 < ${percent}` : ''
    nft(['sport', 'dport'].map((side) => `add rule inet chaos input tcp ${side} { ${ports} } ${chance} drop`).join(';'))
  }

  /** Drops every nth packet in each direction of each matching link, so that no two losses are consecutive. */
  dropEvery(nth: number, matches: (link: Link) => boolean): void {
    const rules = LINKS.filter(matches).flatMap((link) =>
      ['sport', 'dport'].map((side) => `tcp ${side} ${linkPort(link)} numgen inc mod ${nth} == ${nth - 1} drop`),
    )
    nft(rules.map((rule) => `add rule inet chaos input ${rule}`).join(';'))
  }

  heal(): void {
    nft('flush chain inet chaos input')
    this.bytesPerSecond = Number.POSITIVE_INFINITY
    this.delayMs = 0
  }

  #accept(link: Link, socket: Socket): void {
    if (this.refuses(link)) {
      socket.destroy()
      return
    }
    const broker = connect({ port: brokerPort(link.kind, link.to), host: '127.0.0.1', noDelay: true })
    this.#forward(link, socket, broker)
    this.#forward(link, broker, socket)
  }

  #forward(link: Link, from: Socket, to: Socket): void {
    const queue: { readonly dueMs: number; readonly bytes: Buffer }[] = []
    let busyUntilMs = 0
    let timer: NodeJS.Timeout | undefined
    const drain = (): void => {
      clearTimeout(timer)
      while (queue[0] !== undefined && queue[0].dueMs <= performance.now()) to.write(queue.shift()?.bytes ?? '')
      if (queue[0] !== undefined) timer = setTimeout(drain, Math.max(0, queue[0].dueMs - performance.now()))
    }
    from.on('error', () => {}).on('close', () => to.destroy())
    from.on('data', (chunk: Buffer) => {
      if (link.from === link.to) return void to.write(chunk)
      for (let offset = 0; offset < chunk.length; offset += SEGMENT_BYTES) {
        const bytes = chunk.subarray(offset, offset + SEGMENT_BYTES)
        busyUntilMs = Math.max(busyUntilMs, performance.now()) + (1000 * bytes.length) / this.bytesPerSecond
        queue.push({ dueMs: busyUntilMs + this.delayMs, bytes })
      }
      drain()
    })
  }
}

function nft(commands: string): void {
  execFileSync('nft', [commands])
}
