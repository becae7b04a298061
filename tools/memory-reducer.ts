/**
 * Keeps V8's memory reducer from running on Node 20, which has no switch for it at run time; `src/server/v8-settings.ts` says why, and sees to newer releases.
 *
 * V8 starts the reducer's timer when the heap has grown by its first megabyte, and nothing starts it again before it has fired. So a long first delay keeps the
 * reducer off, but only when it is set before the program is loaded: the entry that `dev/bundle-program.mjs` writes imports this module alone, and the program afterwards.
 */
import { setFlagsFromString } from 'node:v8'

const HAS_SWITCH_FROM_NODE = 22
/** The most that the flag holds: 24 days. */
const DELAY_MS = 2 ** 31 - 1

if (Number.parseInt(process.versions.node, 10) < HAS_SWITCH_FROM_NODE && !process.execArgv.includes('--memory-reducer'))
  setFlagsFromString(`--gc-memory-reducer-start-delay-ms=${DELAY_MS}`)
