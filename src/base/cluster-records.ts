/**
 * The records that the cluster keeps among its dynamic settings, although they are not configuration. A store
 * keeps and distributes unknown settings unchanged, and hides their values. A new kind of record therefore needs no
 * new command or cluster format.
 */

/** The cluster identity, a string. See `machine/placement/identity.ts`. */
export const IDENTITY_SETTING = 'cluster.identity'
/** The default of `storage.compression`. It is recorded with the identity of a new cluster, and never changes. */
export const COMPRESSION_SETTING = 'cluster.compression'
/** The cluster format version. See `machine/placement/formats.ts`. */
export const FORMATS_SETTING = 'cluster.formats'
/**
 * The policy record: the placement settings that the cluster has adopted from its stores' startup configurations, as
 * `{ setting name: number or string, ... }`. A setting that it omits has its default.
 */
export const POLICY_SETTING = 'cluster.policy'
/** A stored access token, followed by its name. See `storedToken`. */
export const TOKEN_SETTING_PREFIX = 'tokens.'
/**
 * The number of the latest revocation of a token. See `store/heartbeats/revocations.ts`. The name of a token has no dot,
 * and every store accepts and hides it.
 */
export const REVOCATION_SETTING = `${TOKEN_SETTING_PREFIX}revocation.latest`
/** The hash of a revoked token, followed by the number of its revocation. See `revokedHashesIn`. */
export const REVOKED_SETTING_PREFIX = `${TOKEN_SETTING_PREFIX}revoked.`
/** A range whose shard boundaries are kept, followed by an id. See `keptRangesIn`. */
export const KEPT_RANGE_SETTING_PREFIX = 'kept.'
/** A confirmed difference between replicas, followed by an id. See `findings.ts`. */
export const FINDING_SETTING_PREFIX = 'inconsistent.'
/** The tombstone of a forgotten store, followed by its incarnation. See `forgotten-stores.ts`. */
export const FORGOTTEN_SETTING_PREFIX = 'forgotten.'

interface RecordKind {
  /** The name of the record, or the prefix of a family of records if it ends with a dot. */
  readonly name: string
  /**
   * If false, a change that includes the record is left out of the settings history, where it would displace the changes
   * of settings. The history is replicated state, so this must not change for an existing kind.
   */
  readonly isInHistory: boolean
  /** Whether the `config_applied` event names it. */
  readonly isInEvents: boolean
  /** Whether a `configure` request may change it. Only the placement driver writes the others. */
  readonly isWritable: boolean
}

const RECORD_KINDS: readonly RecordKind[] = [
  { name: IDENTITY_SETTING, isInHistory: false, isInEvents: false, isWritable: false },
  { name: COMPRESSION_SETTING, isInHistory: true, isInEvents: false, isWritable: false },
  { name: FORMATS_SETTING, isInHistory: true, isInEvents: true, isWritable: false },
  { name: POLICY_SETTING, isInHistory: false, isInEvents: false, isWritable: false },
  { name: TOKEN_SETTING_PREFIX, isInHistory: false, isInEvents: false, isWritable: true },
  { name: KEPT_RANGE_SETTING_PREFIX, isInHistory: true, isInEvents: false, isWritable: true },
  { name: FINDING_SETTING_PREFIX, isInHistory: false, isInEvents: false, isWritable: false },
  { name: FORGOTTEN_SETTING_PREFIX, isInHistory: true, isInEvents: false, isWritable: false },
]

/** Returns undefined for an ordinary setting, and for a record of a newer release. */
export function recordKindOf(setting: string): RecordKind | undefined {
  return RECORD_KINDS.find(({ name }) => (name.endsWith('.') ? setting.startsWith(name) : setting === name))
}

/** Returns 0 if no token was ever revoked. */
export function revocationIn(settings: ReadonlyMap<string, unknown>): number {
  const revocation = settings.get(REVOCATION_SETTING)
  return typeof revocation === 'number' && Number.isSafeInteger(revocation) ? Math.max(0, revocation) : 0
}

export type Policy = ReadonlyMap<string, number | string>

/** Returns undefined if the cluster has no record yet. */
export function recordedPolicy(settings: ReadonlyMap<string, unknown>): Policy | undefined {
  const record = settings.get(POLICY_SETTING)
  return typeof record === 'object' && record !== null ? toPolicy(Object.entries(record)) : undefined
}

/** Ignores values of other types. */
export function toPolicy(entries: readonly (readonly [string, unknown])[]): Policy {
  const policy = new Map<string, number | string>()
  for (const [name, value] of entries)
    if (typeof value === 'number' || typeof value === 'string') policy.set(name, value)
  return policy
}
