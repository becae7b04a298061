import type { ClusterConfig } from '../../machine/index.ts'

/**
 * An in-memory cache of the newest cluster settings received from the placement driver. Until it receives any, a store
 * uses its startup configuration. Subscribers interpret the values.
 */
export class SettingsCache {
  #config: ClusterConfig = { version: 0, settings: new Map() }
  readonly #followers: ((config: ClusterConfig) => void)[] = []

  get config(): ClusterConfig {
    return this.#config
  }

  /** Adopts newer settings and notifies the subscribers synchronously. */
  learn(config: ClusterConfig): void {
    if (config.version <= this.#config.version) return
    this.#config = config
    for (const follow of this.#followers) follow(config)
  }

  /** Adopts settings of any version, after the placement group has been recreated. */
  begin(config: ClusterConfig): void {
    this.#config = { version: -1, settings: new Map() }
    this.learn(config)
  }

  /** Subscribes to all later versions. */
  follow(take: (config: ClusterConfig) => void): void {
    this.#followers.push(take)
  }
}
