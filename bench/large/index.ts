/** `bench large`: how the cost of each operation grows with the data of one store. */

export { addLarge } from './large-command.ts'
