/**
 * The transaction that a machine receives. Its promises are marked as handled, because a machine that starts two reads
 * and throws at the first would otherwise end the process with the second. Awaiting them still throws.
 */
import { TX_SCOPE, type Tx, type TxView, txScopeOf } from '../client/index.ts'

export class HandledTx implements Tx {
  readonly #tx: Tx

  constructor(tx: Tx) {
    this.#tx = tx
  }

  get [TX_SCOPE](): ReturnType<typeof txScopeOf> {
    return txScopeOf(this.#tx)
  }

  get(...call: Parameters<Tx['get']>): ReturnType<Tx['get']> {
    return handled(this.#tx.get(...call))
  }

  getMany(...call: Parameters<Tx['getMany']>): ReturnType<Tx['getMany']> {
    return handled(this.#tx.getMany(...call))
  }

  scan(...call: Parameters<Tx['scan']>): ReturnType<Tx['scan']> {
    return handledSteps(this.#tx.scan(...call))
  }

  put(...call: Parameters<Tx['put']>): void {
    this.#tx.put(...call)
  }

  increment(...call: Parameters<Tx['increment']>): void {
    this.#tx.increment(...call)
  }

  del(...call: Parameters<Tx['del']>): void {
    this.#tx.del(...call)
  }

  readonly json: Tx['json'] = (schema) => handledView(this.#tx.json(schema))

  text(): TxView<string> {
    return handledView(this.#tx.text())
  }

  namespace(...call: Parameters<Tx['namespace']>): Tx {
    return new HandledTx(this.#tx.namespace(...call))
  }
}

function handledView<Value, Input>(view: TxView<Value, Input>): TxView<Value, Input> {
  return {
    ...view,
    get: (key) => handled(view.get(key)),
    getMany: (keys) => handled(view.getMany(keys)),
    scan: (options) => handledSteps(view.scan(options)),
    namespace: (prefix) => handledView(view.namespace(prefix)),
  }
}

function handledSteps<Item>(iterator: AsyncIterableIterator<Item>): AsyncIterableIterator<Item> {
  const next = iterator.next.bind(iterator)
  iterator.next = () => handled(next())
  return iterator
}

function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore)
  return promise
}

function ignore(): void {}
