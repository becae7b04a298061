/** Loads the files of `gateway.tls` at startup and on reload. Their content never appears in errors or logs. */
import { createSecureContext } from 'node:tls'
import type { GatewayTls } from '../gateway/index.ts'
import type { Config } from './config/index.ts'
import { readTextFile } from './runtime/read-text-file.ts'

/** Returns undefined if TLS is disabled. Throws an error that names the setting if a file is unusable. */
export function loadGatewayTls({ gateway }: Config): GatewayTls | undefined {
  if (gateway.tls === null) return undefined
  const { certFile, keyFile, caFile } = gateway.tls
  const tls: GatewayTls = {
    cert: read('gateway.tls.certFile', certFile),
    key: read('gateway.tls.keyFile', keyFile),
    ...(caFile === undefined ? {} : { ca: read('gateway.tls.caFile', caFile) }),
  }
  try {
    createSecureContext({ ...tls })
  } catch (error) {
    // OpenSSL's reason, such as a key mismatch, contains no key material.
    const reason = (error as { readonly reason?: string }).reason ?? (error as NodeJS.ErrnoException).code ?? 'unknown'
    throw new Error(
      `gateway.tls cannot be used: ${reason} (${certFile}, ${keyFile}${caFile === undefined ? '' : `, ${caFile}`})`,
    )
  }
  return tls
}

function read(setting: string, file: string): string {
  const read = readTextFile(file)
  if (read.ok) return read.text
  throw new Error(`${setting} ${file}${read.line === undefined ? ' ' : ': '}${read.why}`)
}
