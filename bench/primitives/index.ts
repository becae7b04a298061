/** `bench primitives`: counters, locks, queues and state machines under contention, beside etcd and Redis. */
export { addPrimitives } from './primitives-command.ts'
