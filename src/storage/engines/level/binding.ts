/**
 * The target of `loadClassicLevel`. Importing the package dynamically would make a CommonJS bundle resolve it with
 * `import()`, which ignores `NODE_PATH`.
 */
export { ClassicLevel } from 'classic-level'
