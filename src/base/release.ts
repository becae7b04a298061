/** The release of this code, and the oldest one that it runs beside. A web bundle cannot read `package.json`. */
export const RELEASE = '0.9.0'
export const OLDEST_RELEASE = '0.8.0'
/** What an outdated store reports inside an application's bundle, which lacks `package.json`. */
export const BUNDLED_RELEASE = '0.0.0'

/** Whether `release` precedes `OLDEST_RELEASE`. Text that is no release number does not. */
export function isUnsupportedRelease(release: string): boolean {
  const [major = Number.NaN, minor = Number.NaN] = release.split('.').map((part) => Number.parseInt(part, 10))
  const [oldestMajor = 0, oldestMinor = 0] = OLDEST_RELEASE.split('.').map(Number)
  return major < oldestMajor || (major === oldestMajor && minor < oldestMinor)
}
