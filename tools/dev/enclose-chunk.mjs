/**
 * Wraps the code of a bundle chunk in a function, so that V8 can treat its bindings as constants.
 *
 * V8 assumes that module-level imports, functions and `var`s can change, and esbuild emits every constant and class as
 * a `var`. Optimised code therefore loads and checks them at each use. Inside a function, V8 can prove that they are
 * never reassigned. The same applies to the global `Buffer`, which is a getter.
 *
 * Other chunks see each export's value after initialisation, so no module may reassign an export.
 */
import assert from 'node:assert/strict'

const IMPORT = /^import (?:([^";]+) from )?"([^"]+)";\n/gm
const EXPORT = /^export \{([^}]*)\};\n/gm

/**
 * `output` is the chunk's entry in esbuild's metafile. Throws when the text does not match it, for example because a
 * string has a line that looks like an import.
 */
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
