/** Supplies the broker credentials that the flags of `flotilla init` leave out. */
import { randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { brokerCredentials, lacksBrokerCredentials, loadConfig } from '../../../src/config/index.ts'
import { configurationError } from '../../cli/configuration-error.ts'
import { shellPath, UsageError } from '../../cli/index.ts'
import { type InitFlags, textsOf } from './init-settings.ts'

type Texts = Readonly<Record<string, string>>

const TOKEN_BYTES = 32

/** Returns further settings for `file`, by name. Throws CliError if `--credentials-from` names an unusable file. */
export function addedCredentials(flags: InitFlags, file: string): Texts {
  if (flags.credentialsFrom !== undefined) return copiedCredentials(flags.credentialsFrom)
  const loaded = loadConfig({ flags: textsOf(flags), env: {} })
  if (!loaded.ok || !lacksBrokerCredentials(loaded.config)) return {}
  // The other stores still use the token of the file that is being replaced.
  const former = flags.force && isFile(file) ? loadConfig({ file, env: {} }) : undefined
  const kept = former?.ok === true ? former.config.transport.token : undefined
  if (kept !== undefined) return { 'transport.token': kept }
  // A new token could not match that of an existing cluster.
  return loaded.config.cluster.join ? {} : { 'transport.token': randomBytes(TOKEN_BYTES).toString('hex') }
}

/** Reading a device, such as `/dev/stdout`, could block. */
function isFile(file: string): boolean {
  return existsSync(file) && statSync(file).isFile()
}

function copiedCredentials(file: string): Texts {
  const loaded = loadConfig({ file, env: {} })
  if (!loaded.ok) throw configurationError(loaded.errors, [`flotilla config validate ${shellPath(file)}`])
  const credentials = Object.entries(brokerCredentials(loaded.config.transport))
  if (credentials.length === 0)
    throw new UsageError(`--credentials-from must name a file with broker credentials, but ${file} has none`)
  return Object.fromEntries(credentials.map(([name, value]) => [`transport.${name}`, value]))
}
