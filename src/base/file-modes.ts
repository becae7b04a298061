/** The modes of the files and directories that Flotilla creates. The umask is left alone: it belongs to the application. */

export const PRIVATE_FILE = 0o600
export const PRIVATE_DIRECTORY = 0o700
