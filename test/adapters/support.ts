/** A temporary store, and the keyv packages that are installed outside the repository. */
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after } from 'node:test'
import type { Client } from '../../src/client/index.ts'
import { openStore } from '../../src/embed/index.ts'

/** The suite depends on a native SQLite binding, and on keyv 5. */
const keyvDirectory = process.env.FLOTILLA_KEYV_DIR

export const missingKeyvPackages = keyvDirectory ? false : 'requires @keyv/test-suite and keyv 5 in FLOTILLA_KEYV_DIR'

export function loadKeyvPackage<Exports>(name: string): Exports {
  return createRequire(path.resolve(keyvDirectory ?? '', 'package.json'))(name)
}

/** The store is removed after the file's tests. */
export async function temporaryStore(): Promise<Client> {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-adapter-'))
  const client = await openStore(directory)
  after(async () => {
    await client.close()
    rmSync(directory, { recursive: true, force: true })
  })
  return client
}
