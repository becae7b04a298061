/** Type aliases derived from the router's signatures, so that the gateway need not import the state machines. */
import type { BatchItemResponse, Router } from '../../router/index.ts'

export type KvCondition = Parameters<Router['put']>[2]
export type KvOperation = Parameters<Router['batch']>[0][number]
export type KvOperationResult = Extract<BatchItemResponse, { ok: true }>['result']
