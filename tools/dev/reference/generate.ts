/** `npm run reference`: writes the reference pages into the repository. */
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { referencePages } from './pages.ts'

const root = path.resolve(import.meta.dirname, '../../..')
for (const [name, text] of await referencePages()) {
  const file = path.join(root, name)
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(file, text)
  process.stdout.write(`${name}\n`)
}
