/**
 * Detects regular expressions whose cost grows faster than their input (ReDoS), without a clock.
 *
 * scslre finds the slow inputs that repeat one character. For those that repeat a longer part, a seeded search generates
 * matching texts, repeats a part of each, and counts the steps of a backtracking matcher at two lengths. The search can
 * miss an expression, and neither method proves one linear.
 */
import { type AST, parseRegExpLiteral } from '@eslint-community/regexpp'
import { analyse } from 'scslre'
import { type Random, SeededRandom } from '../../src/base/index.ts'
import { scaled } from '../support/scale.ts'

type Node = AST.Pattern | AST.Element
type Next = (at: number) => boolean
type Matcher = (at: number, next: Next) => boolean

const SEED = 1
const TRIALS = scaled(60)
const PUMPED_CHARS = 300
/** Stops an exponential search. */
const STEPS_MAX = 5_000_000
const ALPHABET = Array.from({ length: 128 }, (_, code) => String.fromCharCode(code))

/** Returns a text that is slow to match if it is repeated, or undefined. */
export function slowRepetition(expression: RegExp): string | undefined {
  if (!/[*+]|,\}/.test(expression.source)) return undefined
  const [report] = analyse(expression).reports
  if (report !== undefined) return report.character.pick
  const model = new Model(expression)
  const random = new SeededRandom(SEED)
  for (let trial = 0; trial < TRIALS; trial++) {
    const sample = model.sample(random)
    // A repetition from the first character is the usual cause: it starts a new attempt each time.
    const start = trial % 2 === 0 ? 0 : random.below(sample.length + 1)
    const part = sample.slice(start, start + 1 + random.below(sample.length - start + 1))
    if (part === '') continue
    const end = random.below(2) === 0 ? '' : '\0\n\0'
    const count = Math.ceil(PUMPED_CHARS / part.length)
    const stepsAt = (times: number): number => model.steps(sample.slice(0, start) + part.repeat(times) + end)
    const short = stepsAt(count)
    // Twice the text takes twice the steps if the cost is linear, and four times if it is quadratic.
    if (short > STEPS_MAX || (short > 4 * PUMPED_CHARS && stepsAt(2 * count) > 3 * short)) return part
  }
  return undefined
}

/** A backtracking matcher in continuation-passing style, as in the ECMAScript specification, that counts its steps. */
class Model {
  readonly #expression: RegExp
  readonly #pattern: AST.Pattern
  readonly #matcher: Matcher
  readonly #members = new Map<Node, readonly string[]>()
  #text = ''
  #steps = 0

  constructor(expression: RegExp) {
    this.#expression = expression
    this.#pattern = parseRegExpLiteral(expression).pattern
    this.#matcher = this.#compile(this.#pattern, 1)
  }

  /** Counts the steps to find every match, because `split` does so without the flag `g`. */
  steps(text: string): number {
    this.#text = text
    this.#steps = 0
    for (let at = 0; at <= text.length;) {
      let resume = at + 1
      const isFound = this.#matcher(at, (end) => {
        resume = Math.max(resume, end)
        return true
      })
      if (!isFound && this.#expression.sticky) break
      at = resume
    }
    return this.#steps
  }

  /** Returns a text that matches, apart from assertions. Spaces satisfy word boundaries. */
  sample(random: Random, node: Node = this.#pattern): string {
    const pick = <Item>(items: readonly Item[]): Item | undefined => items[random.below(Math.max(1, items.length))]
    if (node.type === 'Assertion') return node.kind === 'word' && random.below(2) === 0 ? ' ' : ''
    if (node.type === 'Quantifier') {
      const length = Math.min(node.max, node.min + random.below(3))
      return Array.from({ length }, () => this.sample(random, node.element)).join('')
    }
    if ('alternatives' in node)
      return (pick(node.alternatives)?.elements ?? []).map((element) => this.sample(random, element)).join('')
    const members = this.#members.get(node) ?? []
    // The characters that the expression names are the ones that can be ambiguous.
    const named = members.filter((member) => this.#expression.source.includes(member))
    return pick(named.length > 0 && random.below(4) > 0 ? named : members) ?? ''
  }

  /** `direction` is -1 within a lookbehind. */
  #compile(node: Node, direction: 1 | -1): Matcher {
    if (node.type === 'Backreference') throw new Error(`${this.#expression}: backreferences are not modelled`)
    if (node.type === 'Quantifier') {
      const element = this.#compile(node.element, direction)
      const repeat = (count: number, at: number, next: Next): boolean => {
        const more = (): boolean =>
          count < node.max && element(at, (end) => (end !== at || count < node.min) && repeat(count + 1, end, next))
        if (count < node.min) return more()
        return node.greedy ? more() || next(at) : next(at) || more()
      }
      return (at, next) => repeat(0, at, next)
    }
    if ('alternatives' in node) {
      const inner = node.type !== 'Assertion' ? direction : node.kind === 'lookbehind' ? -1 : 1
      const alternatives = node.alternatives.map(({ elements }) =>
        (inner === 1 ? elements : elements.toReversed())
          .map((element) => this.#compile(element, inner))
          .reduceRight<Matcher>(
            (rest, first) => (at, next) => first(at, (end) => rest(end, next)),
            (at, next) => next(at),
          ),
      )
      const any: Matcher = (at, next) => alternatives.some((alternative) => alternative(at, next))
      return node.type === 'Assertion' ? (at, next) => any(at, () => true) !== node.negate && next(at) : any
    }
    const atom = new RegExp(node.raw, `${this.#expression.flags.replace(/[gy]/g, '')}y`)
    const matchesAt = (text: string, at: number): boolean => {
      atom.lastIndex = at
      return at >= 0 && atom.test(text)
    }
    this.#members.set(
      node,
      ALPHABET.filter((character) => matchesAt(character, 0)),
    )
    const width = node.type === 'Assertion' ? 0 : direction
    return (at, next) =>
      ++this.#steps > STEPS_MAX || (matchesAt(this.#text, at + Math.min(0, width)) && next(at + width))
  }
}
