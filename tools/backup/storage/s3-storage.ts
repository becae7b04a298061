import { hash, randomBytes } from 'node:crypto'
import path from 'node:path'
import type { CompletedPart, ListObjectsOutput, PutObjectRequest, S3 } from '@aws-sdk/client-s3'
import { present } from '../../../src/base/index.ts'
import { EXIT } from '../../cli/index.ts'
import { AccessDenied, ignoreMissing, isRejection, isRetryable, type S3Bucket, type S3Object } from './s3-bucket.ts'
import { ForeignResponse, provesContent } from './s3-responses.ts'
import { isSameContent, type Storage, StorageError, type StoredFile, type Upload } from './storage.ts'

/** All parts but the last have exactly this size, which some servers require. */
const PART_BYTES = 8 * 1024 * 1024

interface StoredObject {
  readonly content: Buffer
  readonly etag: string
  readonly modifiedMs: number
}

type Page = Pick<ListObjectsOutput, 'Contents' | 'CommonPrefixes' | 'IsTruncated'>

/**
 * Lists a prefix completely, or fails. A partial listing would make an old backup look like the newest.
 *
 * Returns the distinct keys and, with a delimiter, common prefixes. Rejects with StorageError.
 */
async function listKeys(bucket: S3Bucket, prefix: string, delimiter?: string): Promise<string[]> {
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
  throw new StorageError(EXIT.unavailable, 'UNAVAILABLE', message, [], hint)
}

/** Returns undefined if a truncated page has no new cursor. */
async function readPages<Listed extends Page>(
  read: (cursor: string | undefined) => Promise<Listed>,
  cursorOf: (page: Listed) => string | undefined,
): Promise<string[] | undefined> {
  const keys = new Set<string>()
  const cursors = new Set<string>()
  for (let cursor: string | undefined; ;) {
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

/** Returns undefined if the object does not exist. A response to HEAD would be no different from a web server's. */
async function listedBytes(s3: S3, { Bucket, Key }: S3Object): Promise<number | undefined> {
  // A key sorts before all others that begin with it, so it is on the first page.
  const { Contents = [] } = await s3.listObjectsV2({ Bucket, Prefix: Key, Delimiter: '/' })
  return Contents.find((entry) => entry.Key === Key)?.Size
}

/** Streams a file to S3 as a multipart upload. It buffers one part, and retries each part separately. */
class S3Upload implements Upload {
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
    const extensions = /(?:^|\/)[^/.]*(\.[^/]*)$/.exec(key)?.[1] ?? ''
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
      await this.#bucket.request('written', this.#key, (s3, object) =>
        s3.completeMultipartUpload({ ...object, ...upload }).catch(async (error: Error) => {
          ignoreMissing(error)
          // After a lost reply, the upload no longer exists, but the object does.
          if ((await listedBytes(s3, object)) === undefined) throw error
        }),
      )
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

async function putObject(bucket: S3Bucket, key: string, body: Buffer): Promise<void> {
  await bucket.request('written', key, (s3, object) => s3.putObject({ ...object, ...contentOf(body) }))
}

/** Returns false if the condition fails, or the server does not support it. */
function putObjectIf(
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
async function abortUploads(bucket: S3Bucket, prefix: string): Promise<void> {
  try {
    await bucket.request('deleted', prefix, async (s3, { Bucket }) => {
      const { Uploads = [] } = (await s3.listMultipartUploads({ Bucket, Prefix: prefix }).catch(ignoreRefusal)) ?? {}
      for (const { Key, UploadId } of Uploads)
        await s3.abortMultipartUpload({ Bucket, Key, UploadId }).catch(ignoreMissing)
    })
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
}

/** A proxy may forbid an optional request, and a server may lack it. Neither is an outage. */
function ignoreRefusal(error: Error & { $metadata?: { httpStatusCode?: number } }): undefined {
  const isForeign = error instanceof ForeignResponse
  const status = isForeign ? error.status : error.$metadata?.httpStatusCode
  if (status === 501 || (isForeign && isRejection(status))) return undefined
  throw error
}

function contentOf(body: Buffer) {
  return { Body: body, ContentMD5: hash('md5', body, 'base64') }
}

export class S3Storage implements Storage {
  readonly location: string
  readonly name: string
  readonly isLocal = false
  readonly #bucket: S3Bucket
  /** Empty, or ends with a slash. */
  readonly #prefix: string

  constructor(bucket: S3Bucket, folder: string) {
    this.location = `s3://${path.posix.join(bucket.name, folder)}`
    this.name = path.posix.basename(folder)
    this.#bucket = bucket
    this.#prefix = folder === '' ? '' : `${folder}/`
  }

  at(name: string): Storage {
    return new S3Storage(this.#bucket, this.#key(name))
  }

  async list(): Promise<string[]> {
    const names = (await listKeys(this.#bucket, this.#prefix, '/')).map((key) =>
      key.slice(this.#prefix.length).replace(/\/$/, ''),
    )
    return [...new Set(names)].filter((name) => name !== '').sort()
  }

  async read(name: string): Promise<Buffer | undefined> {
    return (await this.#get(name))?.content
  }

  /** Uploads have unique names and are atomic, so their presence suffices. */
  async missing(files: readonly StoredFile[]): Promise<string[]> {
    const present = new Set<string>()
    for (const folder of new Set(files.map(({ name }) => path.posix.dirname(this.#key(name)))))
      for (const key of await listKeys(this.#bucket, `${folder}/`)) present.add(key)
    return files.map(({ name }) => name).filter((name) => !present.has(this.#key(name)))
  }

  /** A response to HEAD has no error code, so it would reveal neither an expired token nor a proxy's 404. */
  async modifiedMs(name: string): Promise<number | undefined> {
    return (await this.#get(name))?.modifiedMs
  }

  /** On some servers, an object that is copied onto itself keeps its time. */
  async touch(name: string): Promise<void> {
    const object = await this.#get(name)
    if (object === undefined)
      throw new StorageError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has deleted ${this.at(name).location}`)
    // The condition prevents a delayed request from undoing another process's write.
    await this.#replace(name, object, object.content)
  }

  async writeIf(name: string, expected: Buffer | undefined, content: Buffer): Promise<void> {
    const object = expected && (await this.#get(name))
    if (isSameContent(object?.content, expected)) await this.#replace(name, object, content)
  }

  write(name: string, content: Buffer | string): Promise<void> {
    return putObject(this.#bucket, this.#key(name), typeof content === 'string' ? Buffer.from(content) : content)
  }

  async upload(name: string): Promise<Upload> {
    return new S3Upload(this.#bucket, this.#key(name))
  }

  async share(sibling: Storage, name: string): Promise<string> {
    return path.posix.join('..', sibling.name, name)
  }

  async create(): Promise<boolean> {
    return (await this.list()).length === 0
  }

  remove(name: string): Promise<void> {
    return this.#delete(this.#key(name))
  }

  async removeAll(): Promise<void> {
    await abortUploads(this.#bucket, this.#prefix)
    for (const key of await listKeys(this.#bucket, this.#prefix)) await this.#delete(key)
  }

  #key(name: string): string {
    return path.posix.join(this.#prefix, name)
  }

  async #replace(name: string, object: StoredObject | undefined, content: Buffer): Promise<void> {
    const condition = object === undefined ? { IfNoneMatch: '*' } : { IfMatch: object.etag }
    // A creation is tried twice, because the object that prevented it may have been deleted since.
    for (let attempts = object === undefined ? 2 : 1; attempts > 0; attempts--) {
      if (await putObjectIf(this.#bucket, this.#key(name), content, condition)) return
      if (!isSameContent(await this.read(name), object?.content)) return
    }
    // The server rejects a condition that holds, so it does not support it.
    await this.write(name, content)
  }

  async #delete(key: string): Promise<void> {
    await this.#bucket.request('deleted', key, (s3, object) => s3.deleteObject(object).catch(ignoreMissing))
  }

  /** Some buckets answer 403 for a missing key, so a listing decides. */
  async #get(name: string): Promise<StoredObject | undefined> {
    const key = this.#key(name)
    try {
      return await this.#download(key)
    } catch (error) {
      if (!(error instanceof AccessDenied)) throw error
      const keys = await listKeys(this.#bucket, key, '/').catch((failure: unknown) => {
        throw failure instanceof AccessDenied ? error : failure
      })
      // The object may have been created since the first request.
      return keys.includes(key) ? await this.#download(key) : undefined
    }
  }

  #download(key: string): Promise<StoredObject | undefined> {
    return this.#bucket.request('read', key, async (s3, object) => {
      const response = await s3.getObject(object).catch(ignoreMissing)
      if (response === undefined) return undefined
      const { Body, ETag, LastModified, $metadata } = response
      const bytes = await present(Body, 'the body of an object').transformToByteArray()
      const content = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
      if (ETag === undefined || LastModified === undefined) throw new ForeignResponse($metadata.httpStatusCode)
      if (!provesContent(response, content) && (await listedBytes(s3, object)) !== content.length)
        throw new ForeignResponse($metadata.httpStatusCode)
      return { content, etag: ETag, modifiedMs: LastModified.getTime() }
    })
  }
}
