/** `bench shop`: an ordinary application, beside etcd and PostgreSQL. */
export { addShop } from './shop-command.ts'
export { type Order, orderMaker, padded } from './orders.ts'
