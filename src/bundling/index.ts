/**
 * Lets the CommonJS dependencies load inside an application's ES module bundle. There, esbuild replaces `require` with
 * a function that throws "Dynamic require" unless a global `require` exists. This module defines one while modules are
 * being evaluated, and does nothing anywhere else.
 *
 * An entry point that imports such a dependency statically imports this file first. The library's own bundle leaves it
 * out, because only the application's bundler may rewrite its `require`.
 */

/** The number of evaluations that need the global. */
let users = 0
let provided: NodeJS.Require | undefined

function needsGlobalRequire(): boolean {
  if (typeof require !== 'function' || 'require' in globalThis) return false
  try {
    require('node:os')
    return false
  } catch {
    return true
  }
}

function provideRequire(): void {
  if (users++ > 0 || !needsGlobalRequire()) return
  // An imported `createRequire` would collide with a bundle's banner that imports the same name.
  provided = process.getBuiltinModule('node:module').createRequire(import.meta.url)
  globalThis.require = provided
}

function withdrawRequire(): void {
  if (--users === 0 && provided !== undefined && globalThis.require === provided)
    Reflect.deleteProperty(globalThis, 'require')
}

/** Runs a dynamic import of a part of the library. */
export async function withGlobalRequire<Module>(load: () => Promise<Module>): Promise<Module> {
  provideRequire()
  try {
    return await load()
  } finally {
    withdrawRequire()
  }
}

// Covers the static imports of the bundle.
provideRequire()
queueMicrotask(withdrawRequire)
