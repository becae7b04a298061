/** The package's own files, which can be replaced while a process runs. See `installed-build.ts`. */
export { BUILD_ID } from './build-id.ts'
export { refuseOtherBuild, requireOwnFiles, watchInstallation } from './installed-build.ts'
export { lazily } from './lazy-import.ts'
