/** The gRPC load generator for etcd. */
export { GrpcChannel } from './channel.ts'
export { etcdKv } from './etcd-kv.ts'
export { EtcdGrpcTarget, EtcdGrpcTransactionTarget } from './etcd-targets.ts'
export { encodeMessage, Message } from './protobuf.ts'
