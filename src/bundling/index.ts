/**
 * Lets the CommonJS dependencies load inside an application's ES module bundle. There, esbuild replaces `require` with
 * a function that throws "Dynamic require" unless a global `require` exists. This module defines one until the bundle's
 * modules have been evaluated, and does nothing anywhere else.
 *
 * Entry points import it first. They and this file are listed under `sideEffects` in `package.json`.
 */
if (typeof require === 'function' && !('require' in globalThis)) {
  try {
    require('node:os')
  } catch {
    // An imported `createRequire` would collide with a bundle's banner that imports the same name.
    globalThis.require = process.getBuiltinModule('node:module').createRequire(import.meta.url)
    const provided = globalThis.require
    queueMicrotask(() => {
      if (globalThis.require === provided) Reflect.deleteProperty(globalThis, 'require')
    })
  }
}
