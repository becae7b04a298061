/** Streams a file to S3 as a multipart upload. It buffers one part, and retries each part separately. */
import { hash, randomBytes } from 'node:crypto'
import path from 'node:path'
import type { CompletedPart, PutObjectRequest } from '@aws-sdk/client-s3'
import { ignoreMissing, isRetryable, type S3Bucket } from './s3-bucket.ts'
import { StorageError, type Upload } from './storage.ts'

/** All parts but the last have exactly this size, which some servers require. */
const PART_BYTES = 8 * 1024 * 1024

export class S3Upload implements Upload {
  readonly #bucket: S3Bucket
  /** The prefix that all attempts to upload this file share. */
  readonly #stem: string
  readonly #key: string
  readonly #parts: CompletedPart[] = []
  #pending: Uint8Array[] = []
  #pendingBytes = 0
  #id: string | undefined
  #hasFailed = false

  /** The object gets a random suffix, so that a stalled process cannot replace it. */
  constructor(bucket: S3Bucket, key: string) {
    const extensions = /\.[^/]*$/.exec(key)?.[0] ?? ''
    this.#bucket = bucket
    this.#stem = `${key.slice(0, key.length - extensions.length)}-`
    this.#key = this.#stem + randomBytes(4).toString('hex') + extensions
  }

  async append(bytes: Uint8Array): Promise<void> {
    this.#pending.push(bytes)
    this.#pendingBytes += bytes.length
    while (this.#pendingBytes > PART_BYTES) await this.#sendPart()
  }

  async finish(): Promise<string> {
    if (this.#id === undefined) await putObject(this.#bucket, this.#key, Buffer.concat(this.#pending))
    else {
      await this.#sendPart()
      const upload = { UploadId: this.#id, MultipartUpload: { Parts: this.#parts } }
      await this.#bucket.request('written', this.#key, async (s3, object) => {
        const completed = await s3.completeMultipartUpload({ ...object, ...upload }).catch(ignoreMissing)
        // After a lost reply, the upload no longer exists, but the object does.
        if (completed === undefined) await s3.headObject(object)
      })
    }
    return path.posix.basename(this.#key)
  }

  async abort(): Promise<void> {
    // If the server is failing, the next attempt cleans up instead.
    if (this.#id !== undefined && !this.#hasFailed) await abortUploads(this.#bucket, this.#key)
  }

  async #sendPart(): Promise<void> {
    const pending = Buffer.concat(this.#pending)
    const body = pending.subarray(0, PART_BYTES)
    this.#pending = [pending.subarray(body.length)]
    this.#pendingBytes -= body.length
    this.#id ??= await this.#begin()
    const part = { UploadId: this.#id, PartNumber: this.#parts.length + 1, ...contentOf(body) }
    try {
      const sent = await this.#bucket.request('written', this.#key, (s3, object) =>
        s3.uploadPart({ ...object, ...part }),
      )
      this.#parts.push({ ETag: sent.ETag, PartNumber: part.PartNumber })
    } catch (error) {
      this.#hasFailed = true
      throw error
    }
  }

  async #begin(): Promise<string | undefined> {
    await abortUploads(this.#bucket, this.#stem)
    return (await this.#bucket.request('written', this.#key, (s3, object) => s3.createMultipartUpload(object))).UploadId
  }
}

export async function putObject(bucket: S3Bucket, key: string, body: Buffer): Promise<void> {
  await bucket.request('written', key, (s3, object) => s3.putObject({ ...object, ...contentOf(body) }))
}

/** Returns false if the condition fails, or the server does not support it. */
export function putObjectIf(
  bucket: S3Bucket,
  key: string,
  body: Buffer,
  condition: Pick<PutObjectRequest, 'IfMatch' | 'IfNoneMatch'>,
): Promise<boolean> {
  return bucket.request('written', key, (s3, object) =>
    s3.putObject({ ...object, ...contentOf(body), ...condition }).then(
      () => true,
      (error: Error & { $metadata?: { httpStatusCode?: number } }) => {
        if ([400, 404, 405, 412, 501].includes(error.$metadata?.httpStatusCode ?? 0) && !isRetryable(error))
          return false
        throw error
      },
    ),
  )
}

/** Frees the parts of unfinished uploads. It ignores failures, because it needs permissions that backups do not. */
export async function abortUploads(bucket: S3Bucket, prefix: string): Promise<void> {
  try {
    await bucket.request('deleted', prefix, async (s3, { Bucket }) => {
      const { Uploads = [] } = await s3.listMultipartUploads({ Bucket, Prefix: prefix })
      for (const { Key, UploadId } of Uploads)
        await s3.abortMultipartUpload({ Bucket, Key, UploadId }).catch(ignoreMissing)
    })
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
}

function contentOf(body: Buffer) {
  return { Body: body, ContentMD5: hash('md5', body, 'base64') }
}
