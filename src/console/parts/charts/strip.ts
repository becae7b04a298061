/**
 * Draws the key space as a strip of shards, with width for size and colour for the leader. Elements keep their identity
 * across renders, so that splits, merges and moves are visible as they happen.
 */
import type { Operator, Shard } from '../../api/shapes.ts'
import { link } from '../../app/route.ts'
import { h, type VirtualNode } from '../../dom/node.ts'
import { lastSize, total, totalText } from '../cluster/known.ts'
import { bytes, rate } from '../format.ts'
import { boundText } from '../kv/keys.ts'
import type { Palette } from './palette.ts'

/** More segments than this would be too narrow to distinguish. */
const SEGMENTS_MAX = 240
/** With more segments than this, none has room for labels. */
const LABELLED_SEGMENTS_MAX = 40
/** A longer label needs a wider tile to keep the word "from" and its quotes. */
const SHORT_LABEL_CHARS_MAX = 4
/** This fraction of the width is divided equally, so that empty shards stay visible. */
const EQUAL_SHARE = 0.3

/** A narrow tile shows about this many characters, so neighbours that share them look alike. */
const VISIBLE_CHARS = 4
/** A label starts up to this many characters early if a word or number begins there. */
const CONTEXT_CHARS = 2
/** An escape counts as one character, so that it is never cut. */
const CHARACTER = /\\x[0-9a-f]{2}|\\u\{[0-9a-f]+\}|./gsu
const SEPARATOR = /^[/:._|# -]$/

export interface Segment {
  /** At least one shard, in key order. */
  readonly shards: readonly Shard[]
  /** A fraction of the total width. */
  readonly width: number
}

/** Returns the data shards in key order. */
export function inKeyOrder(shards: readonly Shard[]): Shard[] {
  const data = shards.filter(({ kind }) => kind === 'data')
  return data.sort((a, b) => (startOf(a) < startOf(b) ? -1 : 1))
}

/** Decodes the start key, because percent-encoded text does not sort like its bytes. */
export function startOf(shard: Shard): string {
  return (shard.start ?? '').replace(/%([0-9A-F]{2})/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  )
}

/** Groups adjacent shards if there are more than `segmentsMax`. */
export function segmentsOf(shards: readonly Shard[], segmentsMax = SEGMENTS_MAX): Segment[] {
  const ordered = inKeyOrder(shards)
  const { sum: all } = total(ordered.map((shard) => lastSize(shard, 'bytes')))
  const equal = ordered.length === 0 ? 0 : EQUAL_SHARE / ordered.length
  const widthOf = (shard: Shard): number =>
    all === 0 ? 1 / ordered.length : equal + (1 - EQUAL_SHARE) * ((lastSize(shard, 'bytes') ?? 0) / all)
  const together = Math.ceil(ordered.length / segmentsMax)
  const segments: Segment[] = []
  for (let i = 0; i < ordered.length; i += together) {
    const group = ordered.slice(i, i + together)
    segments.push({ shards: group, width: group.reduce((sum, shard) => sum + widthOf(shard), 0) })
  }
  return segments
}

export interface StripOptions {
  readonly palette: Palette
  readonly operators: readonly Operator[]
  /** The id of a shard to highlight. */
  readonly marked?: number
  readonly isSmall?: boolean
}

export function strip(shards: readonly Shard[], options: StripOptions): VirtualNode {
  const segments = segmentsOf(shards)
  const isLabelled = segments.length <= LABELLED_SEGMENTS_MAX
  const labels = isLabelled ? boundLabels(segments.map(({ shards }) => boundText(shards[0]?.start, 'lowest'))) : []
  const busy = new Set(options.operators.filter(({ state }) => state === 'running').map(({ shard }) => shard))
  return h(
    'div.strip',
    { class: options.isSmall ? 'small' : undefined },
    h(
      'div.pieces',
      { role: 'group', 'aria-label': 'Shards in key order' },
      segments.map((segment, i) => segmentNode(segment, labels[i], busy, options)),
    ),
    h('div.ends', { 'aria-hidden': 'true' }, h('span', 'lowest key'), h('span', 'shard ids'), h('span', 'highest key')),
  )
}

function segmentNode(
  { shards, width }: Segment,
  label: string | undefined,
  busy: ReadonlySet<number | undefined>,
  { palette, marked }: StripOptions,
): VirtualNode {
  const [first] = shards
  const isBusy = shards.some(({ id }) => busy.has(id))
  const isMarked = shards.some(({ id }) => id === marked)
  const text = describe(shards)
  const className = [palette.of(first?.leader ?? null), isBusy && 'busy', isMarked && 'marked']
    .filter(Boolean)
    .join(' ')
  return h(
    'a',
    {
      key: first?.id ?? 0,
      class: className,
      href: link('shards', String(first?.id ?? '')),
      style: { 'flex-grow': String(Math.round(width * 1e6) / 1e3) },
      title: text,
      'aria-label': text,
    },
    label !== undefined && h('span.id', { 'aria-hidden': 'true' }, h('span', 'shard '), String(first?.id ?? '')),
    label !== undefined && first?.start !== '' && boundNode(label),
  )
}

/** Narrow tiles hide the inner elements. */
function boundNode(label: string): VirtualNode {
  return label.length > SHORT_LABEL_CHARS_MAX
    ? h('span.from.long', { 'aria-hidden': 'true' }, h('span', 'from "'), label, h('span', '"'))
    : h('span.from', { 'aria-hidden': 'true' }, h('span', 'from '), `"${label}"`)
}

function describe(shards: readonly Shard[]): string {
  const [first] = shards
  const last = shards.at(-1)
  const range = `${boundText(first?.start, 'lowest')} to ${boundText(last?.end, 'highest')}`
  const size = totalText(
    shards.map((shard) => lastSize(shard, 'bytes')),
    bytes,
  )
  const load = totalText(
    shards.flatMap((shard) => [shard.load.readsPerSecond, shard.load.writesPerSecond]),
    rate,
  )
  const name = shards.length === 1 ? `Shard ${first?.id}` : `${shards.length} shards from ${first?.id}`
  return `${name}: ${range}, ${size}, ${load}, ${first?.leader ? `led by ${first.leader}` : 'no leader'}`
}

type Characters = readonly string[]

/**
 * Shortens shard boundaries to the part in which they differ from their neighbours.
 *
 * `bounds` are display texts in key order. Adjacent ones with a common prefix have it replaced by an ellipsis.
 */
export function boundLabels(bounds: readonly string[]): string[] {
  return labelsFrom(
    bounds.map((bound) => bound.match(CHARACTER) ?? []),
    0,
  )
}

/** All of `bounds` share their first `offset` characters. */
function labelsFrom(bounds: readonly Characters[], offset: number): string[] {
  const runs: Characters[][] = []
  for (const bound of bounds) {
    const run = runs.at(-1)
    if (run !== undefined && sharedLength(run[0] ?? [], bound) >= offset + VISIBLE_CHARS) run.push(bound)
    else runs.push([bound])
  }
  return runs.flatMap((run) => {
    const [first = []] = run
    if (run.length === 1) return label(first, offset)
    return labelsFrom(run, Math.min(...run.map((bound) => sharedLength(first, bound))))
  })
}

function label(bound: Characters, offset: number): string {
  // A boundary that is itself the common prefix has no other part.
  if (offset === 0 || offset >= bound.length) return bound.join('')
  const isSeparator = bound.slice(0, offset).map((character) => SEPARATOR.test(character))
  const separator = isSeparator.lastIndexOf(true)
  const start = offset - (separator + 1) <= CONTEXT_CHARS ? separator + 1 : offset
  return `…${bound.slice(start).join('')}`
}

function sharedLength(a: Characters, b: Characters): number {
  const difference = a.findIndex((character, i) => character !== b[i])
  return difference < 0 ? a.length : difference
}
