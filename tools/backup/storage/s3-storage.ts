import path from 'node:path'
import { EXIT } from '../../cli/index.ts'
import { ignoreMissing, type S3Bucket } from './s3-bucket.ts'
import { listKeys } from './s3-listing.ts'
import { abortUploads, putObject, replaceObject, S3Upload } from './s3-upload.ts'
import { type Storage, StorageError, type Upload } from './storage.ts'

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

  /** A response to HEAD has no error code, so it would not reveal an expired token. */
  async modifiedMs(name: string): Promise<number | undefined> {
    return (await this.#get(name))?.modifiedMs
  }

  /** On some servers, an object that is copied onto itself keeps its time. */
  async touch(name: string): Promise<void> {
    const object = await this.#get(name)
    if (object === undefined)
      throw new StorageError(EXIT.failed, 'OPERATOR_CONFLICT', `another process has deleted ${this.at(name).location}`)
    const { content, etag } = object
    // The condition prevents a delayed request from undoing another process's write.
    if (await replaceObject(this.#bucket, this.#key(name), content, etag)) return
    if ((await this.read(name))?.equals(content)) await this.write(name, content)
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

  async #delete(key: string): Promise<void> {
    await this.#bucket.request('deleted', key, (s3, object) => s3.deleteObject(object).catch(ignoreMissing))
  }

  #get(
    name: string,
  ): Promise<{ content: Buffer; etag: string | undefined; modifiedMs: number | undefined } | undefined> {
    return this.#bucket.request('read', this.#key(name), async (s3, object) => {
      const response = await s3.getObject(object).catch(ignoreMissing)
      const bytes = await response?.Body?.transformToByteArray()
      const content = bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
      return content && { content, etag: response?.ETag, modifiedMs: response?.LastModified?.getTime() }
    })
  }
}
