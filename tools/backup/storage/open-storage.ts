/** Chooses the storage adapter for a location. */
import { type Context, rejectShellPath, UsageError } from '../../cli/index.ts'
import { FolderStorage } from './folder-storage.ts'
import type { Storage, Volume } from './storage.ts'

/** Rejects with UsageError unless the location is a path or an `s3://` URL. */
export async function openStorage(
  location: string,
  context: Pick<Context, 'env' | 'clock'>,
  volume?: Volume,
): Promise<Storage> {
  if (location === '') throw new UsageError('the backup location must not be empty')
  if (!/^s3:/i.test(location)) {
    rejectShellPath('the backup location', location, 'a path or s3://BUCKET/PREFIX')
    return new FolderStorage(location, volume)
  }
  const [, bucket, prefix = ''] = /^s3:\/\/(\w[\w.-]*)(\/[^?#]*)?$/i.exec(location) ?? []
  const parts = prefix.split('/').filter((part) => part !== '')
  // The URL is not printed, because it may contain credentials.
  if (bucket === undefined || parts.some((part) => part === '.' || part === '..'))
    throw new UsageError('an S3 location must be s3://BUCKET/PREFIX; the AWS_* variables set the endpoint and keys')
  // Loading the AWS SDK takes longer than most commands.
  const [{ S3Bucket }, { S3Storage }] = await Promise.all([import('./s3-bucket.ts'), import('./s3-storage.ts')])
  return new S3Storage(new S3Bucket(bucket, context), parts.join('/'))
}
