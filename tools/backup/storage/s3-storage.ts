import path from 'node:path'
import { EXIT } from '../../cli/index.ts'
import { AccessDenied, ignoreMissing, type S3Bucket } from './s3-bucket.ts'
import { listKeys } from './s3-listing.ts'
import { abortUploads, putObject, putObjectIf, S3Upload } from './s3-upload.ts'
import { isSameContent, type Storage, StorageError, type StoredFile, type Upload } from './storage.ts'

interface StoredObject {
  readonly content: Buffer
  readonly etag: string | undefined
  readonly modifiedMs: number | undefined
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

  /** A response to HEAD has no error code, so it would not reveal an expired token. */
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
      const bytes = await response?.Body?.transformToByteArray()
      const content = bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
      return content && { content, etag: response?.ETag, modifiedMs: response?.LastModified?.getTime() }
    })
  }
}
