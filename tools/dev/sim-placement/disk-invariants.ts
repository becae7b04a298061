/** Invariants on disk usage. They read the stores' measurements, and none of the planners' estimates. */
import { type IndexedStore, isAccepting, type StoreId } from '../../../shard-map/index.ts'
import type { ModelCluster } from './model.ts'
import type { Invariant } from './scenario.ts'

function percent({ statistics: { availableBytes, capacityBytes } }: IndexedStore): number {
  return 100 * (1 - availableBytes / capacityBytes)
}

function serving(cluster: ModelCluster): IndexedStore[] {
  return [...cluster.index.stores()].filter(isAccepting)
}

function usageText(cluster: ModelCluster): string {
  return serving(cluster)
    .map((store) => `${store.id} ${percent(store).toFixed(1)}%`)
    .join(', ')
}

/** From the given round on, no disk is above 80% while another that lacks one of its shards is below 60%. */
export function noDiskFillsAlone(fromRound = 0): Invariant {
  return (cluster) => ({
    afterRound: () => {
      if (cluster.round < fromRound) return undefined
      const roomy = serving(cluster).filter((store) => percent(store) < 60)
      const full = serving(cluster).find(
        (store) =>
          percent(store) > 80 &&
          [...store.led, ...store.followed].some(({ stores }) => roomy.some((other) => !stores.includes(other))),
      )
      return full && `${full.id} fills up although another disk has room: ${usageText(cluster)}`
    },
  })
}

export const reservesAreKept: Invariant = (cluster) => ({
  afterRound: () => {
    const full = serving(cluster).find(({ statistics }) => statistics.availableBytes < (statistics.reserveBytes ?? 0))
    return full && `${full.id} has reached its reserve: ${usageText(cluster)}`
  },
})

export function disksEndWithin(points: number): Invariant {
  return (cluster) => ({
    atEnd: () => {
      const usage = serving(cluster).map(percent)
      if (Math.max(...usage) - Math.min(...usage) <= points) return undefined
      return `the disks differ by more than ${points} points: ${usageText(cluster)}`
    },
  })
}

/** The store does not both shed and receive replicas, as it would after an overshoot. */
export function movesOneWay(id: StoreId): Invariant {
  return () => {
    const directions = new Set<string>()
    return {
      beforeOperator: ({ steps, reason }) => {
        for (const step of steps)
          if ((step.what === 'add-learner' || step.what === 'remove-learner') && step.store === id)
            directions.add(step.what)
        return directions.size > 1 ? `${id} both sheds and receives replicas: ${reason}` : undefined
      },
    }
  }
}

export function movesAtMost(count: number): Invariant {
  return (cluster) => ({
    atEnd: () =>
      cluster.replicaMoves > count ? `${cluster.replicaMoves} moves instead of at most ${count}` : undefined,
  })
}

/** From the given round on, the store has between `min` and `max` replicas. */
export function holdsReplicas(id: StoreId, min: number, max: number, fromRound: number): Invariant {
  return (cluster) => ({
    afterRound: () => {
      const { led, followed } = cluster.index.store(id) as IndexedStore
      const held = led.size + followed.size
      if (cluster.round < fromRound || (held >= min && held <= max)) return undefined
      return `${id} has ${held} replicas instead of ${min} to ${max}`
    },
  })
}

export const departedStoresEndEmpty: Invariant = (cluster) => ({
  atEnd: () => {
    const stuck = [...cluster.index.stores()].find((store) => !isAccepting(store) && store.planned.replicas > 0)
    return stuck && `${stuck.id} still has replicas: ${usageText(cluster)}`
  },
})
