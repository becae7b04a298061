import type { Logger } from '../base/index.ts'
import { brokerCredentials, type Config } from '../config/index.ts'
import { systemClock, systemRandom } from '../system/index.ts'
import type { NatsTransportOptions } from '../transport/index.ts'

/** Builds the broker connection options from the configuration. The caller adds the process's identity. */
export function natsConnection(
  { cluster, transport }: Config,
  logger: Logger,
): Omit<NatsTransportOptions, 'address' | 'incarnation' | 'role'> {
  const { servers, tls, clusterKey, clusterKeyAccepted } = transport
  return {
    clusterId: cluster.id,
    servers,
    credentials: brokerCredentials(transport),
    ...(tls === undefined ? {} : { tls }),
    clusterKey,
    clusterKeyAccepted,
    clock: systemClock,
    random: systemRandom,
    logger,
  }
}
