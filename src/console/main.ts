/** The console's entry point, which registers the views and starts the shell. */
import { Frame, type Section } from './app/frame.ts'
import { browserWorld } from './browser-world.ts'
import { openData } from './views/data.ts'
import { openElection } from './views/election.ts'
import { openEvents } from './views/events.ts'
import { openHeatmap } from './views/heatmap.ts'
import { openHistory } from './views/history.ts'
import { openOperator, openOperators } from './views/operators.ts'
import { openOverview } from './views/overview.ts'
import { openRpcLog } from './views/rpc-log.ts'
import { openSettings } from './views/settings.ts'
import { openShard } from './views/shard.ts'
import { openShardMap } from './views/shard-map.ts'
import { openSlow } from './views/slow.ts'
import { openStore } from './views/store.ts'
import { openStores } from './views/stores.ts'
import { openTokens } from './views/tokens.ts'

const SECTIONS: readonly Section[] = [
  { view: '', name: 'Overview', shortcut: 'o', open: openOverview },
  { view: 'data', name: 'Data', shortcut: 'd', isForAllRoles: true, open: openData },
  { view: 'shards', name: 'Shard map', shortcut: 's', open: openShardMap, openItem: openShard },
  { view: 'heatmap', name: 'Heat map', shortcut: 'h', open: openHeatmap },
  { view: 'stores', name: 'Stores', shortcut: 't', open: openStores, openItem: openStore },
  { view: 'operators', name: 'Operators', shortcut: 'p', open: openOperators, openItem: openOperator },
  { view: 'events', name: 'Events', shortcut: 'e', open: openEvents },
  { view: 'history', name: 'History', shortcut: 'y', open: openHistory },
  { view: 'slow', name: 'Slow requests', shortcut: 'w', open: openSlow },
  { view: 'rpc', name: 'RPC log', shortcut: 'l', open: openRpcLog },
  { view: 'tokens', name: 'Tokens', shortcut: 'k', open: openTokens },
  { view: 'settings', name: 'Settings', shortcut: 'c', open: openSettings },
  { view: 'election', name: 'Election', isHidden: true, open: openElection, openItem: openElection },
]

const root = document.getElementById('console')
if (root !== null) {
  // Remove the fallback notice that is shown if this script fails to load.
  root.replaceChildren()
  new Frame(root, browserWorld, SECTIONS).start()
}
