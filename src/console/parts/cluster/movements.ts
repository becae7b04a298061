/** The progress of repair, decommissions and rebalancing. */
import type { Movement } from '../../api/shapes.ts'
import { type Child, h } from '../../dom/node.ts'
import { card, storeLink } from '../components.ts'
import { bytes, plural, span } from '../format.ts'
import { visible } from '../kv/keys.ts'

export function movementCard(movements: readonly Movement[]): Child {
  const rows = movements.map((movement) => {
    const { kind, store } = movement
    return h(
      'div.movement',
      { key: `${kind} ${store}` },
      h('b', visible(kind), store !== undefined && [' ', storeLink(store)]),
      movementProgress(movement),
    )
  })
  return rows.length > 0 && card('Data movement', rows)
}

export function movementProgress(movement: Movement): Child {
  const { bytesLeft, replicasLeft, bytesPerSecond, secondsLeft, limit, obstacle } = movement
  return h(
    'div.movement-progress',
    h(
      'p',
      `${bytes(bytesLeft)} in ${plural(replicasLeft, 'replica')} to move`,
      bytesPerSecond !== null && ` · ${bytes(bytesPerSecond)}/s`,
      secondsLeft !== null && ` · about ${span(secondsLeft)} left`,
    ),
    limit !== null && h('p.muted', 'Limit: ', visible(limit.message)),
    obstacle !== null && h('p.notice.bad', 'Obstacle: ', visible(obstacle)),
  )
}
