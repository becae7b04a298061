/** Bugs planted in what keeps, asks for and hands on the changes that watches are told. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

const BUFFER = 'src/store/changes/change-buffer.ts'

export const WATCH_MUTANTS: readonly Mutant[] = [
  {
    id: 'refuse a position at the floor',
    area: 'watches',
    file: BUFFER,
    before: 'return part === undefined || lowestWithin(after, part) >= revision',
    after: 'return part === undefined || lowestWithin(after, part) > revision',
    breaks: 'who has seen everything that is gone can go on',
  },
  {
    id: 'serve a position below the floor',
    area: 'watches',
    file: BUFFER,
    before: 'return part === undefined || lowestWithin(after, part) >= revision',
    after: 'return part === undefined || lowestWithin(after, part) >= revision - 1',
    breaks: 'a change that is gone is never passed over in silence',
  },
  {
    id: 'let a slow watch go on with what is newest',
    area: 'watches',
    file: 'src/router/watch/shard-feed.ts',
    before: '        this.#settle(subscription)\n        this.#hooks.paused(subscription)\n',
    after: '        advanceWithin(subscription, section)\n        this.#hooks.paused(subscription)\n',
    breaks: 'a slow watch goes on from its own position',
  },
  {
    id: 'tell the present position with the first part of the changes',
    area: 'watches',
    file: BUFFER,
    before: '        section.revision = scan.revision - 1\n',
    after: '        section.revision = block.lastRevision\n',
    breaks: 'a position comes behind the changes that it covers',
  },
  {
    id: 'say that nothing has changed without asking the leader',
    area: 'watches',
    file: 'src/store/turn/change-polls.ts',
    before: 'if (leased !== undefined && leased <= replica.appliedIndex) return this.#tryComplete(replica, poll, true)',
    after: 'if (leased !== 0) return this.#tryComplete(replica, poll, true)',
    breaks: 'a replica that was removed unheard does not say for ever that nothing changes',
  },
  {
    id: 'give a merged shard the larger floor of both sides',
    area: 'watches',
    file: BUFFER,
    before:
      'return left[left.length - 1]?.revision === first?.revision ? [...left, ...right.slice(1)] : [...left, ...right]',
    after:
      "return [{ start: left[0]?.start ?? '', revision: Math.max(left.at(-1)?.revision ?? 0, first?.revision ?? 0) }]",
    breaks: 'after a merge each side has its own past',
  },
  {
    id: 'give a merged shard the smaller floor of both sides',
    area: 'watches',
    file: BUFFER,
    before:
      'return left[left.length - 1]?.revision === first?.revision ? [...left, ...right.slice(1)] : [...left, ...right]',
    after:
      "return [{ start: left[0]?.start ?? '', revision: Math.min(left.at(-1)?.revision ?? 0, first?.revision ?? 0) }]",
    breaks: 'after a merge each side has its own past',
  },
  {
    id: 'give a page the revision of the moment at which it is answered',
    area: 'watches',
    file: 'src/store/turn/read-server.ts',
    before: "call.answer({ kind: 'list', items, more: page.more, revision })",
    after: "call.answer({ kind: 'list', items, more: page.more, revision: replica.machine.revision ?? revision })",
    breaks: 'a page of what is there meets the changes that follow it',
  },
  {
    id: 'use the revision of the first page for all',
    area: 'watches',
    file: 'src/router/watch/initial-scan.ts',
    before: 'this.#watcher.takePage({ start, end }, items, revision)',
    after: 'this.#watcher.takePage({ start, end }, items, (Object(this).firstRevision ??= revision))',
    breaks: 'a page of what is there meets the changes that follow it',
  },
  {
    id: 'resume a listing as if it had ended',
    area: 'watches',
    file: 'src/router/watch/watch-token.ts',
    before: '    positions.push({ start, revision: reader.number() - 1 })\n',
    after: '    positions.push({ start, revision: Math.max(0, reader.number() - 1) })\n',
    breaks: 'a listing that is resumed goes on listing',
  },
  {
    id: 'propose to keep changes before every store can read that',
    area: 'watches',
    file: 'src/store/turn/change-polls.ts',
    before: '    if (reason !== undefined) return notReady(group, reason)\n',
    after: '',
    breaks: 'a log never holds what a store of the cluster cannot read',
  },
  {
    id: 'keep changes for a shard that has another range by now',
    area: 'machine',
    file: 'src/machine/kv/kv-machine.ts',
    before: '        if (decoded.rangeEpoch !== this.#shard.epoch.range) return STALE_EPOCH\n        data.keepChanges',
    after: '        data.keepChanges',
    breaks: 'every command names the range that it was meant for',
  },
]
