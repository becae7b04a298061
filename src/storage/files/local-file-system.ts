import fs from 'node:fs'

/** The `statfs` types of Linux. */
const LOCAL_TYPES = {
  ext4: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  zfs: 0x2fc12fc1,
  f2fs: 0xf2f52010,
  tmpfs: 0x01021994,
  overlay: 0x794c7630,
}

/** Whether the kernel is known to answer `stat` for an open file from its cache, unlike on NFS or FUSE. */
export function isOnLocalFileSystem(file: string): boolean {
  try {
    return Object.values(LOCAL_TYPES).includes(fs.statfsSync(file).type)
  } catch {
    // Some container and network file systems lack statfs.
    return false
  }
}
