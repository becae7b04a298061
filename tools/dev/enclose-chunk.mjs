/**
 * Moves the code of one chunk of the bundle from the top level of its module into a function. `bundle-program.mjs` calls it.
 *
 * V8 assumes that a module's imports, functions and `var`s can change at any time, and esbuild writes every constant and class as a `var`. Optimised code then loads
 * and checks them at each use. Inside a function V8 sees that nobody assigns to them, and compiles them in. The same goes for the global `Buffer`, which is a getter.
 *
 * Other chunks see the values that the exports have once the chunk has run, so no module may assign to an export later.
 */
import assert from 'node:assert/strict'

const IMPORT = /^import (?:([^";]+) from )?"([^"]+)";\n/gm
const EXPORT = /^export \{([^}]*)\};\n/gm

/** `output` is the chunk's entry in esbuild's metafile. Throws when the text does not match it, for example because a string has a line that looks like an import. */
export function encloseChunk(text, output) {
  const imports = [...text.matchAll(IMPORT)]
  const exports = [...text.matchAll(EXPORT)]
  const exported = exports.flatMap(([, clause]) => specifiers(clause))
  const statements = output.imports.filter(({ kind }) => kind === 'import-statement')
  assert.equal(imports.length, statements.length, 'the imports of a chunk are not those that esbuild reports')
  assert.equal(exported.length, output.exports.length, 'the exports of a chunk are not those that esbuild reports')
  // Imports from Node and from packages stay live: the simulator replaces some of them while it runs.
  const ofChunks = imports.filter(([, , from]) => from.startsWith('./'))
  const parameters = ['Buffer', ...ofChunks.flatMap(importedNames)].join(', ')
  const imported = new Set(imports.flatMap(importedNames))
  const results = [...new Set(exported.map(([local]) => local))].filter((name) => !imported.has(name)).join(', ')
  return [
    ...imports.map(([statement]) => statement),
    `const { ${results} } = (function (${parameters}) {\n`,
    text.replace(IMPORT, '').replace(EXPORT, ''),
    `return { ${results} };\n})(${parameters});\n`,
    ...exports.map(([statement]) => statement),
  ].join('')
}

function importedNames([, clause = '']) {
  return specifiers(clause).map((names) => names.at(-1))
}

/** `{ a, b as c }` gives `[['a'], ['b', 'c']]`. */
function specifiers(clause) {
  const parts = clause.split(/[{},]/).map((part) => part.trim())
  return parts.filter((part) => part !== '').map((part) => part.split(' as '))
}
