/** A test CA that issues one-day certificates for any name, using `openssl`. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

export const OPENSSL_ABSENT = 'SKIPPED: no openssl on PATH, so no certificates can be made'

export function hasOpenssl(): boolean {
  return spawnSync('openssl', ['version'], { stdio: 'ignore' }).status === 0
}

export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
}

const KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']

export class Authority {
  readonly caFile: string
  readonly #folder: string
  readonly #keyFile: string

  /** Its files are removed when the test ends. */
  constructor(t: { after(cleanUp: () => void): void }) {
    this.#folder = mkdtempSync(path.join(tmpdir(), 'flotilla-authority-'))
    t.after(() => rmSync(this.#folder, { recursive: true, force: true }))
    this.caFile = this.#path('ca.pem')
    this.#keyFile = this.#path('ca.key')
    openssl('req', '-x509', ...KEY, '-subj', '/CN=test authority', '-keyout', this.#keyFile, '-out', this.caFile)
  }

  /** `names` use OpenSSL syntax: `IP:127.0.0.1`, `DNS:localhost`. Reusing `name` replaces the files. */
  sign(name: string, ...names: readonly string[]): CertificateFiles {
    const files = { certFile: this.#path(`${name}.pem`), keyFile: this.#path(`${name}.key`) }
    const request = this.#path(`${name}.csr`)
    const extensions = this.#path(`${name}.ext`)
    openssl('req', ...KEY, '-subj', name === '' ? '/O=test' : `/CN=${name}`, '-keyout', files.keyFile, '-out', request)
    writeFileSync(extensions, `subjectAltName = ${names.join(', ')}\n`)
    const signer = ['-CA', this.caFile, '-CAkey', this.#keyFile, '-CAcreateserial', '-days', '1']
    openssl('x509', '-req', '-in', request, ...signer, '-extfile', extensions, '-out', files.certFile)
    return files
  }

  #path(name: string): string {
    return path.join(this.#folder, name)
  }
}

function openssl(...words: readonly string[]): void {
  execFileSync('openssl', words, { stdio: ['ignore', 'ignore', 'pipe'] })
}
