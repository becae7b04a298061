/** `bench tenants`: measures a light tenant beside a flooding one. */
export { addTenants } from './tenants-command.ts'
