/** `bench shop`: an ordinary application, beside etcd and PostgreSQL. */

export { type Order, orderMaker, padded } from './orders.ts'
export { addShop } from './shop-command.ts'
