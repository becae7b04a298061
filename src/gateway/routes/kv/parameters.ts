/** Parameters, responses and media types that several data routes share. */

import { z } from 'zod'
import { LIMITS } from '../../../base/index.ts'
import type { ParameterDefinition, ResponseDefinition } from '../../openapi/route-definition.ts'

export const JSON_TYPE = 'application/json'

export const consistency: ParameterDefinition = {
  in: 'query',
  name: 'consistency',
  description: 'linearizable (default), or stale to read from a replica; see Flotilla-Staleness-Ms',
  schema: z.enum(['linearizable', 'stale']),
}
export const timeout: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Timeout-Ms',
  description: 'The deadline of the request',
  schema: z.int().min(1).max(LIMITS.requestTimeoutMsMax),
}
export const flag = z.enum(['true', 'false'])
export const idempotencyKey: ParameterDefinition = {
  in: 'header',
  name: 'Idempotency-Key',
  description:
    'Makes the request idempotent: a retry with the same key within ten minutes returns the original response',
  schema: z.string().min(1).max(LIMITS.idempotencyKeyCharsMax),
}
export const keyReused: ResponseDefinition = {
  status: 422,
  description: 'The idempotency key belongs to another request',
}
export const bounds: readonly ParameterDefinition[] = [
  { in: 'query', name: 'prefix', description: 'Keys that begin with these percent-encoded bytes' },
  { in: 'query', name: 'start', description: 'The start of the range (inclusive)' },
  { in: 'query', name: 'end', description: 'The end of the range (exclusive)' },
]

export const attemptId: ParameterDefinition = {
  in: 'header',
  name: 'Flotilla-Attempt-Id',
  description:
    'A random id for a write whose results cannot be replayed; a repeated request is not run, and has the outcome `unknown`',
}
