import path from 'node:path'
import type { Config } from './schema.ts'

/** Makes every path absolute, because an application can change its working directory while its store is running. */
export function resolvePaths(config: Config): Config {
  const { store, storage, transport, machines } = config
  const tls = transport.tls && resolveFields(transport.tls, ['certFile', 'keyFile', 'caFile'])
  return {
    ...config,
    store: resolveFields(store, ['dir']),
    storage: resolveFields(storage, ['logDir']),
    transport: { ...resolveFields(transport, ['creds']), tls },
    machines: machines.map((module) => path.resolve(module)),
  }
}

function resolveFields<Section extends object>(section: Section, names: readonly (keyof Section)[]): Section {
  const resolved = names.flatMap((name) => {
    const value = section[name]
    return typeof value === 'string' ? [[name, path.resolve(value)]] : []
  })
  return { ...section, ...Object.fromEntries(resolved) }
}
