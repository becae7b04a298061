/** Reports the certificates of a process that are not valid now, or will soon expire. */
import { X509Certificate } from 'node:crypto'
import type { Clock } from '../base/index.ts'
import type { Config } from '../config/index.ts'
import { readTextFile } from '../config/index.ts'
import type { GatewayTls } from '../gateway/index.ts'
import type { Condition } from '../protocol/index.ts'

const WARNING_MS = 14 * 24 * 3_600_000
/** A short-lived certificate is normally renewed before this fraction of its validity remains. */
const WARNING_FRACTION = 1 / 5
/** The transport reads its files on every connect, so they can change at any time. */
const REREAD_MS = 60_000
/** An issuer may start a certificate at the current time of its own clock. */
const SKEW_MS = 5 * 60_000

interface Validity {
  readonly fromMs: number
  readonly untilMs: number
}

/** The certificates of one setting, in the order of their expiry. */
interface CertificateFile {
  readonly setting: string
  readonly certificates: readonly Validity[]
  /** A chain needs all of its certificates. A CA bundle needs one, and may keep retired and future ones. */
  readonly isChain: boolean
  /** The certificate with whose expiry the file becomes unusable. */
  readonly last: Validity
}

export class Certificates {
  readonly #transport: Config['transport']['tls']
  readonly #gateway: () => GatewayTls | undefined
  readonly #clock: Clock
  #cache:
    | { readonly gateway: GatewayTls | undefined; readonly readMs: number; readonly all: CertificateFile[] }
    | undefined

  /** `gateway` returns the certificates in use, which differ from their files until a reload. */
  constructor(transport: Config['transport']['tls'], gateway: () => GatewayTls | undefined, clock: Clock) {
    this.#transport = transport
    this.#gateway = gateway
    this.#clock = clock
  }

  metrics() {
    const nowMs = this.#clock.wallMs()
    return {
      flotilla_certificate_expiry_seconds: this.#read().map(({ setting, last }) => ({
        labels: [setting] as const,
        value: Math.floor((last.untilMs - nowMs) / 1000),
      })),
    }
  }

  conditions(): Condition[] {
    const nowMs = this.#clock.wallMs()
    return this.#read().flatMap((file) => invalidity(file, nowMs) ?? nearExpiry(file, nowMs) ?? [])
  }

  #read(): readonly CertificateFile[] {
    const [gateway, transport, readMs] = [this.#gateway(), this.#transport, this.#clock.nowMs()]
    const cache = this.#cache
    if (cache !== undefined && cache.gateway === gateway && readMs - cache.readMs < REREAD_MS) return cache.all
    const all = [
      ...gatewayFiles(gateway),
      ...parse('transport.tls.certFile', true, textOf(transport?.certFile) ?? transport?.cert),
      ...parse('transport.tls.caFile', false, textOf(transport?.caFile) ?? transport?.ca),
    ]
    this.#cache = { gateway, readMs, all }
    return all
  }
}

/**
 * Returns why `renewed` must not replace `current`: it would turn a valid file into an invalid one. A file that is
 * invalid already is no reason, because it must not prevent the revocation of a token.
 */
export function renewalProblem(
  current: GatewayTls | undefined,
  renewed: GatewayTls,
  nowMs: number,
): string | undefined {
  const valid = gatewayFiles(current).flatMap((file) => (invalidity(file, nowMs) === undefined ? file.setting : []))
  return gatewayFiles(renewed)
    .filter((file) => valid.includes(file.setting) && invalidity(file, nowMs + SKEW_MS) !== undefined)
    .flatMap((file) => invalidity(file, nowMs)?.detail ?? [])
    .at(0)
}

function invalidity({ setting, certificates, isChain, last }: CertificateFile, nowMs: number): Condition | undefined {
  if (last.untilMs <= nowMs) return condition('certificate-expired', setting, 'expired at', last.untilMs)
  const starts = certificates.filter(({ untilMs }) => untilMs > nowMs).map(({ fromMs }) => fromMs)
  const fromMs = isChain ? Math.max(...starts) : Math.min(...starts)
  return fromMs > nowMs ? condition('certificate-not-yet-valid', setting, 'is not valid before', fromMs) : undefined
}

function nearExpiry({ setting, last: { fromMs, untilMs } }: CertificateFile, nowMs: number): Condition | undefined {
  if (untilMs - nowMs > Math.min(WARNING_MS, (untilMs - fromMs) * WARNING_FRACTION)) return undefined
  return condition('certificate-expiring', setting, 'expires at', untilMs)
}

function condition(code: string, setting: string, verb: string, timeMs: number): Condition {
  return { code, detail: `the certificate in ${setting} ${verb} ${new Date(timeMs).toISOString()}` }
}

function gatewayFiles(tls: GatewayTls | undefined): CertificateFile[] {
  return [...parse('gateway.tls.certFile', true, tls?.cert), ...parse('gateway.tls.caFile', false, tls?.ca)]
}

function textOf(file: string | undefined): string | undefined {
  const read = file === undefined ? undefined : readTextFile(file)
  return read?.ok === true ? read.text : undefined
}

/** Returns nothing if the PEM text has no certificate. */
function parse(setting: string, isChain: boolean, pem = ''): CertificateFile[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  const all = blocks.flatMap((block) => {
    try {
      const { validFrom, validTo } = new X509Certificate(block)
      return [{ fromMs: Date.parse(validFrom), untilMs: Date.parse(validTo) }]
    } catch {
      // The connection that uses a malformed certificate reports it.
      return []
    }
  })
  const certificates = all.filter(({ untilMs }) => Number.isFinite(untilMs)).sort((a, b) => a.untilMs - b.untilMs)
  const last = certificates.at(isChain ? 0 : -1)
  return last === undefined ? [] : [{ setting, certificates, isChain, last }]
}
