/**
 * Node's arguments that let a thread or child process run the TypeScript sources. The bundles replace this module,
 * because an application's bundler would try to resolve `tsx`.
 */
export function sourceLoader(entry: string): string[] {
  if (!entry.endsWith('.ts') || Reflect.get(process.features, 'typescript')) return []
  const register = JSON.stringify(import.meta.resolve('tsx/esm/api'))
  return ['--import', `data:text/javascript,import{register}from${register};register()`]
}
