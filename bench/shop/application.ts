/**
 * An ordinary application: a shop that reads, lists, creates and updates orders with two indexes. It checks what it
 * reads. It has no clock and draws from the random source that it is given, so it also runs in virtual time.
 */
import { present, type SeededRandom } from '../../src/base/index.ts'
import { WrongResult } from '../operating-error.ts'
import { type Order, orderMaker } from './orders.ts'

export const PAGE_ORDERS = 20
export const OPERATIONS = ['get', 'page', 'create', 'update'] as const
export type Operation = (typeof OPERATIONS)[number]

const SHARES: Readonly<Record<Operation, number>> = { get: 4, page: 3, create: 2, update: 1 }
const MIX = OPERATIONS.flatMap((operation) => Array<Operation>(SHARES[operation]).fill(operation))

/** What the shop asks of a database. */
export interface OrderStore {
  /** Atomically writes the order and its index entries. Rejects if the id is in use. */
  create(order: Order): Promise<unknown>
  get(id: number): Promise<Order | undefined>
  /** Atomically reads the order, advances its status, and moves its entry in the status index. */
  update(id: number): Promise<unknown>
  /** Returns the customer's `PAGE_ORDERS` latest orders, newest first. An entry without a record yields undefined. */
  page(customerId: number): Promise<readonly (Order | undefined)[]>
}

export interface ConnectedOrders extends OrderStore {
  /** Runs once after the initial orders have been created. */
  afterLoad?(): Promise<void>
  close(): Promise<void>
}

export interface ShopSize {
  /** The number of orders that `load` creates. Gets and updates choose among these. */
  readonly orders: number
  readonly customers: number
}

export class Shop {
  readonly #store: OrderStore
  readonly #size: ShopSize
  readonly #random: SeededRandom
  readonly #orderOf: (id: number) => Order
  #nextId = 0

  constructor(store: OrderStore, size: ShopSize, random: SeededRandom) {
    this.#store = store
    this.#size = size
    this.#random = random
    this.#orderOf = orderMaker(size.customers)
  }

  /** The number of creates that have begun. Ids count from 0. */
  get ordersBegun(): number {
    return this.#nextId
  }

  /** Creates the initial orders. It must complete before the first `run`. */
  async load(callers: number): Promise<void> {
    const call = async (): Promise<void> => {
      while (this.#nextId < this.#size.orders) await this.run('create')
    }
    await Promise.all(Array.from({ length: callers }, call))
  }

  /** Draws the next operation: 40% gets, 30% pages, 20% creates and 10% updates. */
  draw(): Operation {
    return present(this.#random.pick(MIX), 'an operation')
  }

  /** Runs the operation on a random order or customer. Rejects with the database's error, or with `WrongResult`. */
  run(operation: Operation): Promise<unknown> {
    switch (operation) {
      case 'get':
        return this.#get(this.#random.below(this.#size.orders))
      case 'page':
        return this.#page(this.#random.below(this.#size.customers))
      case 'create':
        return this.#store.create(this.#orderOf(this.#nextId++))
      case 'update':
        return this.#store.update(this.#random.below(this.#size.orders))
    }
  }

  async #get(id: number): Promise<void> {
    const order = await this.#store.get(id)
    if (order?.id !== id) throw new WrongResult(`the get of order ${id} returned ${JSON.stringify(order)}`)
  }

  async #page(customerId: number): Promise<void> {
    const page = await this.#store.page(customerId)
    const loaded = Math.ceil((this.#size.orders - customerId) / this.#size.customers)
    const isComplete = page.length >= Math.min(loaded, PAGE_ORDERS) && page.length <= PAGE_ORDERS
    const isInPlace = (order: Order | undefined, i: number): boolean =>
      order?.customerId === customerId && order.id < (page[i - 1]?.id ?? this.#nextId)
    if (!isComplete || !page.every(isInPlace))
      throw new WrongResult(`the page of customer ${customerId} held the orders [${page.map((order) => order?.id)}]`)
  }
}
