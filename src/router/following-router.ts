/**
 * The router of a process without a store, whose cluster may be bootstrapped again. Each cluster gets a router of its
 * own, so no cached map, retry, transaction, watch or snapshot carries over to the next.
 */
import type { Beacon } from '../protocol/index.ts'
import { ClusterFollower } from './cluster-follower.ts'
import { type ComposedRouter, composeRouter, type RouterOptions } from './create-router.ts'
import type { AdminRouter, Router } from './types.ts'

export class FollowingRouter<Added = unknown> {
  /** Forward each call to the router of the current cluster. */
  readonly router: Router & { readonly admin: Added } = forwardingTo(() => this.current)
  readonly admin: AdminRouter = forwardingTo(() => this.current.admin)
  readonly follower: ClusterFollower
  onReplaced: (router: Router) => void = () => {}
  readonly #options: RouterOptions<Added>
  #composed: ComposedRouter<Added>

  constructor(options: RouterOptions<Added> & { readonly release: string }) {
    this.#options = { ...options, onLeaderMissed: () => this.follower.suspect() }
    this.#composed = composeRouter(this.#options)
    this.follower = new ClusterFollower({
      ...options,
      map: () => this.#composed.context.cache.map,
      onReplaced: (by) => this.#replace(by),
    })
    this.#composed.context.cache.onMap = () => this.follower.bindToMap()
  }

  get current(): Router & { readonly admin: Added } {
    return this.#composed.router
  }

  #replace({ store }: Beacon): void {
    this.#composed.router.retire()
    // If that store fails before it has sent a map, discovery finds another.
    this.#composed = composeRouter({ ...this.#options, anyStore: () => store })
    this.onReplaced(this.current)
  }
}

function forwardingTo<Target extends object>(current: () => Target): Target {
  return new Proxy({} as Target, {
    get(_, name) {
      const target = current()
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
