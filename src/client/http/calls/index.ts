/** Sends data requests as calls of `POST /calls`. The SDK and the CLI share it. */
export { CallSender } from './call-sender.ts'
export type { CallRequest } from './pending-call.ts'
