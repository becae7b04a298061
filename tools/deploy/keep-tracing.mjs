/**
 * An image build step that runs before `npm prune`. Moves the optional packages for OTLP tracing and RocksDB
 * from devDependencies to dependencies in ./package.json, so that pruning keeps them.
 */
import { readFileSync, writeFileSync } from 'node:fs'

const manifest = JSON.parse(readFileSync('package.json', 'utf8'))
for (const name of Object.keys(manifest.peerDependencies)) {
  const version = manifest.devDependencies[name]
  if (version === undefined) continue
  manifest.dependencies[name] = version
  delete manifest.devDependencies[name]
}
writeFileSync('package.json', `${JSON.stringify(manifest, null, 2)}\n`)
