/** Configuration: the schema, loading from several sources, validation and formatting. */

export { isLoopbackHost, type Listen, parseListen, withoutCredentials } from './address.ts'
export {
  authenticatesClients,
  brokerCredentials,
  embeddedAddress,
  embeddedCredentials,
  lacksBrokerCredentials,
} from './broker-access.ts'
export { type Composed, type ComposeOptions, composeFile } from './compose.ts'
export {
  acceptsSetting,
  type ClusterSettings,
  type Effective,
  effectiveConfig,
  type ShownSetting,
  type StartedWith,
  shownAs,
  shownSettings,
} from './effective.ts'
export type { FeedSetting } from './feeds.ts'
export { IDENTIFIER, IDENTIFIER_EXPECTED } from './leaf.ts'
export { type LoadOptions, loadConfig } from './load.ts'
export { defaultMemoryBytes } from './memory-limit.ts'
export { type LoadResult, loadSettings, type SettingSource } from './merge.ts'
export { type PatchPlan, planPatch } from './patch.ts'
export { formatConfig, formatSettings } from './print.ts'
export { readTextFile } from './read-text-file.ts'
export { REDACTED, redactConfig } from './redact.ts'
export { resolvePaths } from './resolve-paths.ts'
export type { Config } from './schema.ts'
export { SETTINGS, type Setting } from './settings.ts'
export { suggest } from './suggest.ts'
export { environmentName, settingFromText } from './text-layer.ts'
export { digestOf } from './tokens.ts'
export { formatBytes, formatDurationMs, parseBytes, parseDurationMs } from './units.ts'
export { SETTINGS_WITHOUT_STORE, unusedWithoutStore } from './without-store.ts'
