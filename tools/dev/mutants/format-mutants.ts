/** Bugs planted in what all stores have in common: the format in use, and the cluster's time. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

const RAISE = 'src/placement/format-upgrade.ts'
const KEEPER = 'src/placement/time-keeper.ts'
const STORE_CLOCK = 'src/store/upkeep/cluster-clock.ts'

export const FORMAT_MUTANTS: readonly Mutant[] = [
  {
    id: 'use a format that one store cannot read',
    area: 'formats and time',
    file: RAISE,
    before: 'if (report.formats.reads < format) {',
    after: 'if (report.formats.reads < 0) {',
    breaks: 'nothing is stored that a registered store cannot read',
  },
  {
    id: 'mark directories before the bootstrap',
    area: 'formats and time',
    file: RAISE,
    before: 'isCaughtUp && machine.map.shards.length > 0',
    after: 'isCaughtUp',
    breaks: 'a downgrade remains possible until every store supports the format',
  },
  {
    id: 'mark directories according to a stale map',
    area: 'formats and time',
    file: RAISE,
    before: 'isCaughtUp && machine.map.shards.length > 0',
    after: '(isCaughtUp || !isSettled) && machine.map.shards.length > 0',
    breaks: 'a downgrade remains possible until every store supports the format',
  },
  {
    id: 'do not wait for a store that is away',
    area: 'formats and time',
    file: RAISE,
    before: 'report !== undefined && nowMs - report.ms < SUSPECT_AFTER_MS',
    after: 'report !== undefined',
    breaks: 'nothing is stored that a registered store cannot read',
  },
  {
    id: 'use a format before directories are marked',
    area: 'formats and time',
    file: RAISE,
    before: 'if (report.formats.marked < format) unmarked ??=',
    after: 'if (report.formats.marked < 0) unmarked ??=',
    breaks: 'an older release refuses a directory that may hold what it does not know',
  },
  {
    id: 'register a store that has not marked its directory',
    area: 'formats and time',
    file: RAISE,
    before: '    if (formats.marked >= this.#needed) return true\n',
    after: '    if (formats.marked >= 0) return true\n',
    breaks: 'an older release refuses a directory that may hold what it does not know',
  },
  {
    id: 'let something be used before its format is',
    area: 'formats and time',
    file: 'src/store/upkeep/formats.ts',
    before: '    if (format <= this.#inUse) return undefined\n',
    after: '    if (format <= this.#host.options.formatMark.format) return undefined\n',
    breaks: 'nothing above the format in use is proposed',
  },
  {
    id: 'one estimate of the time for both bounds',
    area: 'formats and time',
    file: STORE_CLOCK,
    before: 'return Math.ceil(ms + (this.#passed.nowMs() - requestedMs) * CLOCK_RATE_RATIO_MAX)',
    after:
      'return Math.floor(ms + (this.#passed.nowMs() - Math.max(requestedMs, this.#sample?.receivedMs ?? 0)) / CLOCK_RATE_RATIO_MAX)',
    breaks: 'what is to last does not end early',
  },
  {
    id: 'what begins after a sleep does not count the sleep',
    area: 'formats and time',
    file: STORE_CLOCK,
    before: 'this.#passed.nowMs() - requestedMs)',
    after: 'this.#clock.nowMs() - requestedMs)',
    breaks: 'what is to last does not end early',
  },
  {
    id: 'the time goes by the wall clock',
    area: 'formats and time',
    file: STORE_CLOCK,
    before: 'ms + (this.#clock.nowMs() - receivedAtMs) / CLOCK_RATE_RATIO_MAX',
    after: 'ms * 0 + this.#clock.wallMs() + receivedAtMs * 0',
    breaks: 'no wall clock decides when something is over',
  },
  {
    id: 'judge what is over without a fresh word of the driver',
    area: 'formats and time',
    file: STORE_CLOCK,
    before: 'this.#passed.nowMs() - sample.receivedMs >= FRESH_MS',
    after: 'this.#passed.nowMs() - sample.receivedMs >= 1e12',
    breaks: 'a clock that jumped does little harm',
  },
  {
    id: 'a new driver believes the store that is furthest ahead',
    area: 'formats and time',
    file: KEEPER,
    before: 'times[Math.floor((times.length - 1) / 2)] ?? 0',
    after: 'times.at(-1) ?? 0',
    breaks: 'no single machine can spoil the time',
  },
  {
    id: 'a driver does not notice that its clock jumped',
    area: 'formats and time',
    file: KEEPER,
    before: 'ms > high + HEARTBEAT_MS_MAX',
    after: 'ms > high + 1e12',
    breaks: 'no single machine can spoil the time',
  },
  {
    id: 'set the time back while others still go by the old one',
    area: 'formats and time',
    file: KEEPER,
    before: 'if (!isSilent && (this.#isSuspect || !(isNew || isAgreed))) return',
    after: 'if (!isSilent && this.#isSuspect) return',
    breaks: 'what is to last does not end early',
  },
]
