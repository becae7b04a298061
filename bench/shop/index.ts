/** `bench shop`: an ordinary application, beside etcd and PostgreSQL. */
export { addShop } from './shop-command.ts'
