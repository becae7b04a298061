/** Rules on the text of individual files, such as APIs that are forbidden in pure code. */
import type { Repository } from '../support/repository.ts'

interface WordRule {
  readonly word: RegExp
  readonly why: string
  /** Path prefixes that the rule applies to. */
  readonly within: readonly string[]
  /** Exempt path prefixes, each with its reason. */
  readonly except?: Readonly<Record<string, string>>
}

const PURE = ['shard-map/', 'src/raft/', 'src/machine/', 'src/testing/check/']
const LIBRARY = ['src/', 'shard-map/']
const ALL = ['src/', 'shard-map/', 'tools/', 'bench/', 'test/']

/** Rules for code, excluding comments and strings. */
const CODE_RULES: readonly WordRule[] = [
  { word: /\b(?:async|await|Promise)\b/, why: 'the core is synchronous', within: PURE },
  {
    word: /\bDate\.now\b|\bnew Date\(\)|\bperformance\./,
    why: 'time comes in through Clock',
    within: LIBRARY,
    except: {
      'src/system/adapters.ts': 'makes the real Clock',
      'src/node/node-settings.ts': 'tells a person when this process began; decides nothing',
      'src/diagnostics/loop-delay.ts': 'measures the real event loop',
      'src/diagnostics/metric-sampler.ts': 'measures the real event loop',
      'src/client/http/transport/timers.ts': 'the clock adapter of the HTTP client, which must run without src/system',
      'src/client/web-world.ts': 'the composition root of flotilla/client',
      'src/broker/system-clock.ts': 'a broker started on its own is its own composition root',
      'src/storage/directory/lock-holder.ts': 'tells a person when this process began; decides nothing',
      'src/storage/directory/lock-file.ts': 'compares file times with real processes, and never runs in the simulator',
      'src/storage/engines/level/undo/': 'times the reads of a real disk, and never runs in the simulator',
      'src/observe/logger.ts': 'the time of day in front of a line for people',
      'src/storage/raft-snapshots/tasks.ts': 'a task of a thread is its own composition root',
      'src/subprocess/': 'supervises real processes, and never runs in the simulator',
      'src/console/browser-world.ts': 'makes the clock of the page',
    },
  },
  {
    word: /\bMath\.random\b|\brandom(?:Bytes|Int|UUID)\b/,
    why: 'chance comes in through Random',
    within: LIBRARY,
    except: {
      'src/system/adapters.ts': 'makes the real Random',
      'src/features/tokens/routes.ts': 'a secret must never come from a source that can be seeded',
      'src/subprocess/ports.ts': 'concurrent launchers must choose different ports',
    },
  },
  {
    word: /\binstanceof (?:Uint8Array|ArrayBuffer|Error|Promise|Date|AbortSignal)\b/,
    why: 'fails for values of another realm; use the tests in src/base/realms.ts',
    within: LIBRARY,
    except: { 'src/base/realms.ts': 'tries this realm first' },
  },
  { word: /\bTemporal\b/, why: 'some builds of Node lack it', within: ALL },
  { word: /\bonly:\s*true/, why: 'the other tests would not run', within: ALL },
  { word: /\b(?:it|test|describe|suite)\.todo\b/, why: 'a test exists or does not', within: ALL },
  { word: /\b(?:it|test|describe|suite)\.skip\b|\bskip:\s*true\b/, why: 'a skipped test says why', within: ALL },
  { word: /^\s*(?:private|protected|public)\s+(?!constructor)\w/m, why: 'private members begin with #', within: ALL },
]

/** Rules for all text, including comments and documents. */
const TEXT_RULES: readonly { readonly word: RegExp; readonly why: string }[] = [
  { word: /\b(?:TODO|FIXME|XXX|HACK)\b/, why: 'work that is not done is not in the code' },
  { word: /(?:\/home\/|\/root\/|\/Users\/|\/work\/|\b[A-Z]:\\\\)/, why: 'a path of somebody’s machine' },
]

/** Exempt: the rules themselves and third-party files. */
const ABOUT_WORDS = ['test/tidy', 'package-lock.json', 'LICENSE']

export function forbiddenWords({ sources }: Repository): string[] {
  return sources.flatMap((file) =>
    CODE_RULES.flatMap((rule) => {
      if (!startsWithAny(file.path, rule.within) || startsWithAny(file.path, Object.keys(rule.except ?? {}))) return []
      const found = rule.word.exec(file.code)
      return found === null ? [] : [problemAt(file.path, file.code, found, rule.why)]
    }),
  )
}

/** An unused exemption would hide a future violation. */
export function staleExceptions({ sources }: Repository): string[] {
  return CODE_RULES.flatMap((rule) =>
    Object.keys(rule.except ?? {}).flatMap((prefix) =>
      sources.some((file) => file.path.startsWith(prefix) && rule.word.test(file.code))
        ? []
        : [`test/tidy/text-rules.ts: nothing under ${prefix} needs its exception from ${rule.word}`],
    ),
  )
}

export function forbiddenTexts({ texts }: Repository): string[] {
  return [...texts].flatMap(([name, text]) =>
    TEXT_RULES.flatMap((rule) => {
      const found = startsWithAny(name, ABOUT_WORDS) ? null : rule.word.exec(text)
      return found === null ? [] : [problemAt(name, text, found, rule.why)]
    }),
  )
}

function startsWithAny(name: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => name.startsWith(prefix))
}

function problemAt(name: string, text: string, found: RegExpExecArray, why: string): string {
  const line = text.slice(0, found.index + found[0].length).split('\n').length
  return `${name}:${line}: ${found[0].trim()}: ${why}`
}
