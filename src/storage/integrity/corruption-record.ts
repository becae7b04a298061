/**
 * The contents of `damage.json`, which records corruption outside the engine until all affected replicas are durably
 * quarantined. Without it, a crash in between would leave replicas unaware of their missing data. The file is absent on
 * a healthy store.
 *
 * It also lists quarantined groups until they are rebuilt. Their state records are marked too, but a failing disk may
 * lose those writes, and the replica would then serve incomplete data.
 */
import { crc32 } from 'node:zlib'
import type { GroupId } from '../log-store.ts'
import type { Loss } from './scrubber.ts'

interface Content {
  /** Why and where the engine's files were set aside. */
  readonly lostEngine: string | undefined
  /** Key ranges lost from an engine that is still in use. */
  readonly losses: readonly Loss[]
  /** The engine has reported corruption whose location is unknown. */
  readonly isDistrusted: boolean
  /** Quarantined groups. */
  readonly ended: readonly GroupId[]
}

const NOTHING: Content = { lostEngine: undefined, losses: [], isDistrusted: false, ended: [] }
/** If the record itself is unreadable, everything is assumed lost. */
const ALL_LOST: Content = {
  lostEngine: 'the corruption record is itself damaged',
  losses: [{ range: { start: '', end: undefined }, reason: 'the corruption record is itself damaged' }],
  isDistrusted: true,
  ended: [],
}

export class CorruptionRecord {
  readonly #save: (text: string | undefined) => void
  #content: Content
  readonly #quarantined: Set<GroupId>
  #isCurrent = true

  /** `save` must durably replace or remove the text before it returns. */
  constructor(text: string | undefined, save: (text: string | undefined) => void) {
    this.#save = save
    this.#content = text === undefined ? NOTHING : (parse(text) ?? ALL_LOST)
    this.#quarantined = new Set(this.#content.ended)
  }

  get lostEngine(): string | undefined {
    return this.#content.lostEngine
  }

  get losses(): readonly Loss[] {
    return this.#content.losses
  }

  get isSuspect(): boolean {
    return this.#content.isDistrusted
  }

  get quarantined(): Iterable<GroupId> {
    return this.#quarantined
  }

  /** Records that the engine is being replaced by an empty one, which supersedes all other entries. */
  loseEngine(reason: string): void {
    this.#quarantined.clear()
    this.#write({ ...NOTHING, lostEngine: reason })
  }

  forgetLostEngine(): void {
    this.#write({ ...this.#content, lostEngine: undefined })
  }

  add(losses: readonly Loss[]): void {
    this.#write({ ...this.#content, losses: [...this.losses, ...losses] })
  }

  remove(loss: Loss): void {
    this.#write({ ...this.#content, losses: this.losses.filter((each) => each !== loss) })
  }

  setSuspect(isSuspect: boolean): void {
    if (this.isSuspect !== isSuspect) this.#write({ ...this.#content, isDistrusted: isSuspect })
  }

  /** Records a quarantined group. Durable after the next `persist`. */
  quarantine(group: GroupId): void {
    if (this.#quarantined.has(group)) return
    this.#quarantined.add(group)
    this.#isCurrent = false
  }

  /** Removes a group whose replica was deleted. Durable after the next `persist`, or immediately if it was the last. */
  forget(group: GroupId): void {
    if (!this.#quarantined.delete(group)) return
    this.#isCurrent = false
    if (this.#quarantined.size === 0) this.persist()
  }

  /** Saves batched changes. Must precede every engine write, since new replicas may take over quarantined ranges. */
  persist(): void {
    if (!this.#isCurrent) this.#write(this.#content)
  }

  #write(changed: Content): void {
    const content = { ...changed, ended: [...this.#quarantined] }
    const isEmpty =
      content.lostEngine === undefined &&
      content.losses.length === 0 &&
      !content.isDistrusted &&
      content.ended.length === 0
    this.#save(isEmpty ? undefined : encode(content))
    this.#content = content
    this.#isCurrent = true
  }
}

function encode(content: Content): string {
  const damage = JSON.stringify(content)
  return `${JSON.stringify({ checksum: crc32(damage), damage })}\n`
}

function parse(text: string): Content | undefined {
  try {
    const { checksum, damage } = JSON.parse(text) as { checksum: unknown; damage: string }
    return crc32(damage) === checksum ? { ...NOTHING, ...(JSON.parse(damage) as Content) } : undefined
  } catch {
    // Invalid JSON.
    return undefined
  }
}
