/** TLS certificates for 127.0.0.1 and localhost, valid from 2020 until 2120. Each process has its own. */
import { createAuthority, issue, type KeyPair } from '../../tools/provision/authority.ts'

export interface Certificate {
  readonly cert: string
  readonly key: string
}

const VALIDITY = { notBefore: new Date('2020-01-01T00:00:00Z'), notAfter: new Date('2120-01-01T00:00:00Z') }

async function signed(authority: KeyPair, name: string): Promise<Certificate> {
  const { certificate, key } = await issue(authority, name, VALIDITY, ['127.0.0.1', 'localhost'])
  return { cert: certificate, key }
}

const trusted = await createAuthority('test', Date.now())

/** Signed `SERVER`, `RENEWED` and `CLIENT`. */
export const CA = trusted.certificate
export const SERVER = await signed(trusted, 'server')
export const RENEWED = await signed(trusted, 'renewed')
export const CLIENT = await signed(trusted, 'client')
/** Signed by an untrusted CA. */
export const STRANGER = await signed(await createAuthority('other', Date.now()), 'stranger')
