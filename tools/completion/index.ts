/** Shell completion: the command tree and the script generators. */
export { bashScript } from './bash.ts'
export { type CommandNode, commandTree, NAME_KINDS, type NameKind } from './command-tree.ts'
export { fishScript } from './fish.ts'
export { zshScript } from './zsh.ts'
