/** Lists a prefix completely, or fails. A partial listing would make an old backup look like the newest. */
import type { ListObjectsOutput } from '@aws-sdk/client-s3'
import { EXIT } from '../../cli/index.ts'
import type { S3Bucket } from './s3-bucket.ts'
import { StorageError } from './storage.ts'

type Page = Pick<ListObjectsOutput, 'Contents' | 'CommonPrefixes' | 'IsTruncated'>

/** Returns the distinct keys and, with a delimiter, common prefixes. Rejects with StorageError. */
export async function listKeys(bucket: S3Bucket, prefix: string, delimiter?: string): Promise<string[]> {
  const query = { Bucket: bucket.name, Prefix: prefix, Delimiter: delimiter }
  const keys =
    (await readPages(
      (ContinuationToken) =>
        bucket.request('listed', prefix, (s3) => s3.listObjectsV2({ ...query, ContinuationToken })),
      (page) => page.NextContinuationToken,
    )) ??
    // Some servers implement only version 1, which continues by marker.
    (await readPages(
      (Marker) => bucket.request('listed', prefix, (s3) => s3.listObjects({ ...query, Marker })),
      (page) => page.NextMarker || keysOf(page).sort(compareUtf8).at(-1),
    ))
  if (keys !== undefined) return keys
  const message = `s3://${bucket.name}/${prefix} cannot be listed: the server truncates the listing and does not continue it`
  const hint = 'the server, and any proxy before it, must support continuation tokens or markers'
  throw new StorageError(EXIT.failed, 'INVALID_ARGUMENT', message, [], hint)
}

/** Returns undefined if a truncated page has no new cursor. */
async function readPages<Listed extends Page>(
  read: (cursor: string | undefined) => Promise<Listed>,
  cursorOf: (page: Listed) => string | undefined,
): Promise<string[] | undefined> {
  const keys = new Set<string>()
  const cursors = new Set<string>()
  for (let cursor: string | undefined; ; ) {
    const page = await read(cursor)
    for (const key of keysOf(page)) keys.add(key)
    cursor = cursorOf(page)
    if (!(page.IsTruncated ?? Boolean(cursor))) return [...keys]
    if (!cursor || cursors.has(cursor)) return undefined
    cursors.add(cursor)
  }
}

function keysOf({ Contents = [], CommonPrefixes = [] }: Page): string[] {
  return [...Contents.flatMap(({ Key }) => Key ?? []), ...CommonPrefixes.flatMap(({ Prefix }) => Prefix ?? [])]
}

function compareUtf8(one: string, other: string): number {
  return Buffer.compare(Buffer.from(one), Buffer.from(other))
}
