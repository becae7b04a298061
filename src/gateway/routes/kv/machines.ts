/** `POST /machines/{name}/{key}`: runs a command of an application state machine. */
import { LIMITS, latin1ToBytes, utf8Decode } from '../../../base/index.ts'
import { jsonErrorPosition } from '../../encoding/json-error.ts'
import { percentDecode } from '../../encoding/percent.ts'
import { invalidArgument, rejection } from '../../failures.ts'
import type { Exchange } from '../../http/exchange.ts'
import type { RouteDefinition } from '../../openapi/route-definition.ts'
import { rejectConditions } from './conditions.ts'
import { idempotencyKeyOf } from './idempotency.ts'
import { idempotencyKey, JSON_TYPE, timeout } from './parameters.ts'
import * as schemas from './schemas.ts'

const PATH = /^\/machines\/([\w.-]{1,64})\/(.+)$/

export const machineRoute: RouteDefinition = {
  method: 'POST',
  path: '/machines/{name}/{key}',
  handler: execute,
  access: 'token',
  tag: 'data',
  // The executor checks every key that the machine accesses.
  checksKeys: true,
  operationId: 'executeCommand',
  summary: 'Run a command on an instance of an application state machine',
  parameters: [
    { in: 'path', name: 'name', description: 'The name of the machine', required: true },
    {
      in: 'path',
      name: 'key',
      description: 'The instance key in percent-encoded UTF-8; slashes need no escaping',
      required: true,
    },
    {
      in: 'query',
      name: 'namespace',
      description: 'A prefix for the instance key and all keys that the machine accesses',
    },
    idempotencyKey,
    timeout,
  ],
  body: {
    description: `The command: any JSON value of up to ${LIMITS.commandBytesMax} bytes`,
    content: [{ type: JSON_TYPE }],
  },
  responses: [
    {
      status: 200,
      description: 'The command was committed',
      content: [{ type: JSON_TYPE, schema: schemas.commandAnswer }],
    },
    { status: 404, description: 'No store has the machine' },
    { status: 413, description: 'The command, its key or its transaction is too large' },
    { status: 422, description: 'The machine rejected the command, or the idempotency key belongs to another' },
  ],
}

async function execute(exchange: Exchange): Promise<void> {
  const [, machine, encodedKey = ''] = PATH.exec(exchange.path) ?? []
  if (machine === undefined)
    throw invalidArgument('the path must have a machine name of 1 to 64 letters, digits, ".", "_" and "-", and a key')
  const namespace = exchange.query.bytes('namespace') ?? ''
  const key = namespace + instanceKeyOf(encodedKey)
  if (key.length > LIMITS.keyBytesMax)
    throw rejection('KEY_TOO_LARGE', `a key must have at most ${LIMITS.keyBytesMax} bytes`)
  exchange.grant?.requireKey(key)
  exchange.routingKey = key
  rejectConditions(exchange, 'a command')
  const once = idempotencyKeyOf(exchange)
  const { commandBytesMax } = LIMITS
  const command = commandOf(
    exchange.takeBody(commandBytesMax) ?? (await exchange.readBody(commandBytesMax, 'VALUE_TOO_LARGE')),
  )
  exchange.mayHaveWritten = true
  const result = await exchange.services.router.execute(
    { machine, key, command, namespaceBytes: namespace.length, prefixes: exchange.grant?.prefixes ?? [] },
    exchange.callOptions({
      idempotencyKey: once,
      trace: exchange.span?.context,
      witness: exchange,
      signal: exchange.interruption,
    }),
  )
  exchange.sendJsonText(200, `{"result":${result}}`)
}

function instanceKeyOf(encoded: string): string {
  const key = percentDecode(encoded)
  if (key !== undefined && key !== '.' && key !== '..' && utf8Decode(latin1ToBytes(key)) !== undefined) return key
  throw invalidArgument('the instance key must be percent-encoded UTF-8 other than "." and ".."')
}

/** Serialises the command again, so that its fingerprint does not depend on the client's whitespace. */
function commandOf(body: Uint8Array): string {
  const text = utf8Decode(body)?.replace(/^\ufeff/, '')
  if (text === undefined) throw invalidArgument('the body is not valid UTF-8')
  try {
    return JSON.stringify(JSON.parse(text))
  } catch (error) {
    if (error instanceof RangeError) throw invalidArgument('the command is nested too deeply')
    const position = jsonErrorPosition(text, error)
    throw invalidArgument(`the body is not valid JSON${position === undefined ? '' : ` at position ${position}`}`)
  }
}
