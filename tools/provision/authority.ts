/** A cluster's certificate authority. Keys are ECDSA P-256, and keys and certificates are exchanged as PEM text. */
// The X.509 library requires this polyfill to be loaded first.
import 'reflect-metadata'
import { createPrivateKey, KeyObject, webcrypto, X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

export interface KeyPair {
  readonly certificate: string
  readonly key: string
}

export interface Validity {
  readonly notBefore: Date
  readonly notAfter: Date
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const DAY_MS = 86_400_000
/** Twice the longest lifetime of a certificate, so that the CA also outlasts those that it issues years later. */
const AUTHORITY_DAYS = 7300

/** Begins a day early, so that a host whose clock is behind accepts the certificate. */
export function validFor(days: number, nowMs: number): Validity {
  return { notBefore: new Date(nowMs - DAY_MS), notAfter: new Date(nowMs + days * DAY_MS) }
}

export async function createAuthority(cluster: string, nowMs: number): Promise<KeyPair> {
  const keys = await generateKeys()
  const name = new x509.Name([{ O: [cluster] }, { CN: ['Flotilla CA'] }])
  return { certificate: await selfSigned(name, keys, nowMs), key: pemOf(keys.privateKey) }
}

/** Returns a later certificate for the same key and name. Either one verifies everything that the CA has issued. */
export async function extendAuthority(authority: KeyPair, nowMs: number): Promise<string> {
  const { subjectName, publicKey } = new x509.X509Certificate(authority.certificate)
  const keys = { privateKey: await signingKeyOf(authority), publicKey: await publicKey.export() }
  return await selfSigned(subjectName, keys, nowMs)
}

/** Throws unless the key belongs to the certificate, and is one that this module can sign with. */
export async function checkAuthority(authority: KeyPair): Promise<void> {
  const certificate = new X509Certificate(authority.certificate)
  if (!certificate.ca || !certificate.checkPrivateKey(createPrivateKey(authority.key)))
    throw new Error('the key does not belong to the certificate')
  await signingKeyOf(authority)
}

export function expiryOf({ certificate }: KeyPair): Date {
  return new x509.X509Certificate(certificate).notAfter
}

/**
 * Issues a client certificate. With `hosts`, it is also a server certificate for them, as a NATS route needs both. Without
 * a `name`, it has no common name.
 */
export async function issue(
  authority: KeyPair,
  name: string | undefined,
  validity: Validity,
  hosts: readonly string[] = [],
): Promise<KeyPair> {
  const issuer = new x509.X509Certificate(authority.certificate)
  const keys = await generateKeys()
  const names = hosts.map((value): x509.JsonGeneralName => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }))
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage
  const certificate = await x509.X509CertificateGenerator.create({
    ...validity,
    subject: [name === undefined ? { O: ['Flotilla'] } : { CN: [`Flotilla ${name}`] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await signingKeyOf(authority),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(hosts.length === 0 ? [clientAuth] : [serverAuth, clientAuth]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      ...(hosts.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  })
  return { certificate: `${certificate.toString('pem')}\n`, key: pemOf(keys.privateKey) }
}

async function selfSigned(name: x509.Name, keys: webcrypto.CryptoKeyPair, nowMs: number): Promise<string> {
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    ...validFor(AUTHORITY_DAYS, nowMs),
    name,
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  })
  return `${certificate.toString('pem')}\n`
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
}

function signingKeyOf({ key }: KeyPair): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(key).export({ type: 'pkcs8', format: 'der' })
  return webcrypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign'])
}

function pemOf(key: webcrypto.CryptoKey): string {
  return String(KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }))
}
