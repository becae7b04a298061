/** `bench embedded`: `openStore` beside plain `classic-level`. */
export { addEmbedded } from './embedded-command.ts'
