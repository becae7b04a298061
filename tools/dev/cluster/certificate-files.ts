/** Certificates for tests and soaks, as temporary files. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createAuthority, issue, validFor } from '../../provision/authority.ts'

export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
}

/** Long enough that no store warns of the expiry. */
const DAYS = 365

/** Creates a CA, whose files are removed when the test ends. Signing a `name` again replaces its files. */
export async function temporaryAuthority(t: { after(cleanUp: () => void): void }) {
  const folder = mkdtempSync(path.join(tmpdir(), 'flotilla-authority-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  const save = (name: string, text: string): string => {
    writeFileSync(path.join(folder, name), text)
    return path.join(folder, name)
  }
  const authority = await createAuthority('test', Date.now())
  return {
    caFile: save('ca.pem', authority.certificate),
    async sign(name: string | undefined, ...hosts: readonly string[]): Promise<CertificateFiles> {
      const { certificate, key } = await issue(authority, name, validFor(DAYS, Date.now()), hosts)
      const stem = name ?? 'unnamed'
      return { certFile: save(`${stem}.pem`, certificate), keyFile: save(`${stem}.key`, key) }
    },
  }
}
