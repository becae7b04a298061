/**
 * Schemas that several route groups share. Schema files must import no other Flotilla code, because the browser console
 * takes its types from them.
 */
import { z } from 'zod'

export const encoding = z.enum(['utf8', 'base64'])

export const revision = z
  .int()
  .min(0)
  .describe('Below 2^53; grows with every write of the key; not comparable between shards.')

export const problem = z
  .looseObject({
    type: z.string(),
    title: z.string(),
    status: z.int(),
    detail: z.string(),
    code: z.string().describe('A stable code for programs to match on.'),
    retryable: z.boolean(),
    outcome: z.enum(['none', 'applied', 'unknown']).describe('Whether the write happened.'),
    reason: z.string().optional().describe('A machine-readable refinement of `code`, such as `upgrade-required`.'),
    shard: z.int().optional(),
    leader: z.string().optional(),
    hint: z.string().optional(),
    revision: revision.nullable().optional(),
    index: z.int().optional(),
    applicationCode: z.string().optional().describe('The `code` of the error that a machine threw.'),
    details: z
      .unknown()
      .optional()
      .describe('What a machine threw, or the `collection`, `index` and `ids` of a collection error.'),
    requestId: z.string(),
  })
  .meta({ id: 'Problem' })

export const anyDocument = z.looseObject({}).meta({ id: 'Document' })
