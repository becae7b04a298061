/**
 * `POST /transact` runs a list of writes to records, counters and queues in one interactive transaction of the gateway's
 * client. Every operation is validated and authorised before the first runs. All are then started in order without waiting,
 * so that they share their reads, and the error of the first that fails is reported with its index.
 */
import { LIMITS, latin1ToBytes } from '../../../base/index.ts'
import {
  boundField,
  type Exchange,
  Fields,
  invalidArgument,
  jsonKey,
  keyField,
  rejection,
  validated,
  valueBytes,
} from '../../../gateway/index.ts'
import { FlotillaError } from '../../../protocol/index.ts'
import {
  type CollectionClient,
  type Database,
  doneByReceipt,
  type IncrementOptions,
  type TextWrite,
  type Tx,
} from '../client.ts'
import { bodyOf, chargeOperations, checkedRecord, checkName, targetOf } from './request.ts'
import { OPERATIONS, TRANSACT_REQUEST } from './schemas.ts'

/** A validated and authorised operation. */
interface Step {
  /** Returns the result, unless that is `OK`. */
  run(db: Database, tx: Tx): Promise<object | undefined> | undefined
  /** Reads how its collection is partitioned. */
  adopt?(db: Database): Promise<void>
  /** The key of an increment, as the `details` of an error name it. */
  readonly counter?: ReturnType<typeof jsonKey>
  /** With its queue. */
  readonly receipt?: string
}

const OK = { ok: true }

export async function transact(client: CollectionClient, exchange: Exchange): Promise<void> {
  const { fields, values } = await bodyOf(exchange, TRANSACT_REQUEST, 'ops')
  const ops = fields.get('ops')
  if (!Array.isArray(ops)) throw fields.wrongType('ops', 'a list of operations')
  if (ops.length > LIMITS.batchOpsMax)
    throw rejection('BATCH_TOO_LARGE', `ops has ${ops.length} operations; at most ${LIMITS.batchOpsMax} are allowed`)
  const steps: Step[] = []
  const receipts = new Set<string>()
  for (const [index, op] of ops.entries())
    try {
      const step = await stepOf(exchange, new Fields(op, 'ops', undefined, index), values[index])
      // Both would find the receipt valid, because they read it together.
      if (step.receipt !== undefined && receipts.size === receipts.add(step.receipt).size)
        throw invalidArgument(`ops[${index}] repeats the receipt of an earlier operation`)
      steps.push(step)
    } catch (error) {
      throw withIndex(error, index)
    }
  chargeOperations(exchange, steps.length)
  const results = await client.run(exchange, 'transaction', async (db) => {
    // A collection that this gateway has not seen yet, or that was replaced, is rejected until it has been adopted.
    for (const adopted = new Set<Step>(); ;)
      try {
        return await commit(db, steps)
      } catch (error) {
        const step = error instanceof FlotillaError && error.code === 'INVALID_ARGUMENT' && steps[error.index ?? -1]
        if (!step || step.adopt === undefined || adopted.has(step)) throw error
        adopted.add(step)
        await step.adopt(db)
      }
  })
  exchange.sendJson(200, { results })
}

async function commit(db: Database, steps: readonly Step[]): Promise<object[]> {
  const run = async (tx: Tx): Promise<object[]> => {
    db.forgetReads()
    const outcomes = await Promise.allSettled(steps.map((step) => Promise.try(step.run, db, tx)))
    return outcomes.map((outcome, index) => {
      if (outcome.status === 'rejected') throw withIndex(outcome.reason, index)
      return outcome.value ?? OK
    })
  }
  try {
    return await db.client.transact(run, db.options)
  } catch (error) {
    // The bounds of an increment are checked by the commit, whose error names the key.
    const { key, keyEncoding } = ((error as FlotillaError).details ?? {}) as Partial<ReturnType<typeof jsonKey>>
    const index = steps.findIndex(
      ({ counter }) => counter && counter.key === key && counter.keyEncoding === keyEncoding,
    )
    throw index < 0 ? error : withIndex(error, index)
  }
}

async function stepOf(exchange: Exchange, fields: Fields, text: string | undefined): Promise<Step> {
  const schema = OPERATIONS.find(({ shape }) => shape.op.value === fields.all.op)
  if (schema === undefined) throw fields.refuse('op', 'create, put, del, increment, push or done')
  fields.allowOnly(Object.keys(schema.shape), `the operation ${schema.shape.op.value}`)
  const operation = validated(schema, fields.all)
  switch (operation.op) {
    case 'increment': {
      const { op: _, key: __, keyEncoding: ___, delta = 1, ...options } = operation
      const key = keyField(fields)
      exchange.grant?.requireKey(key)
      const bytes = latin1ToBytes(key)
      return { run: (_, tx) => void tx.increment(bytes, delta, options as IncrementOptions), counter: jsonKey(key) }
    }
    case 'push': {
      const { delay } = operation
      const [queue, value] = [queueOf(exchange, fields), valueBytes(fields, exchange.services.limits.valueBytesMax)]
      return { run: (db, tx) => void db.queue(queue).pushIn(tx, value, delay === undefined ? {} : { delay }) }
    }
    case 'done': {
      const [queue, { receipt }] = [queueOf(exchange, fields), operation]
      return {
        run: (_, tx) => doneByReceipt(tx, latin1ToBytes(queue), receipt).then(() => undefined),
        receipt: JSON.stringify([queue, receipt]),
      }
    }
    default: {
      const target = targetOf(exchange, fields)
      const isDeletion = operation.op === 'del'
      await checkName(exchange, fields, !isDeletion)
      const write = { ...operation, ...(!isDeletion && { value: checkedRecord(exchange, fields, text) }) } as TextWrite
      return {
        async run(db, tx) {
          const deleted = await db.collection(target).writeIn(tx, write)
          return isDeletion ? { deleted } : undefined
        },
        adopt: (db) => db.collection(target).adopt(write.partition, db.options),
      }
    }
  }
}

function queueOf({ grant }: Exchange, fields: Fields): string {
  const queue = boundField(fields, 'queue') ?? ''
  if (queue.length > LIMITS.queueNameBytesMax)
    throw rejection('KEY_TOO_LARGE', `the name of a queue must have at most ${LIMITS.queueNameBytesMax} bytes`)
  grant?.requireRange(`${queue}/`, `${queue}0`)
  return queue
}

/** An outage, a conflict or the size of the whole belongs to no operation. */
function withIndex(error: unknown, index: number): unknown {
  if (!(error instanceof FlotillaError) || error.retryable || error.outcome !== 'none') return error
  if (error.code === 'BATCH_TOO_LARGE') return error
  return new FlotillaError({ ...error, message: error.message, index }, { cause: error.cause })
}
