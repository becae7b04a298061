import path from 'node:path'
import { ignoreMissing, type S3Bucket } from './s3-bucket.ts'
import { abortUploads, putObject, S3Upload } from './s3-upload.ts'
import type { Storage, Upload } from './storage.ts'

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
    const names = (await this.#keys('/')).map((key) => key.slice(this.#prefix.length).replace(/\/$/, ''))
    return [...new Set(names)].filter((name) => name !== '').sort()
  }

  read(name: string): Promise<Buffer | undefined> {
    return this.#bucket.request('read', this.#key(name), async (s3, object) => {
      const response = await s3.getObject(object).catch(ignoreMissing)
      const bytes = await response?.Body?.transformToByteArray()
      return bytes && Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    })
  }

  modifiedMs(name: string): Promise<number | undefined> {
    return this.#bucket.request('read', this.#key(name), async (s3, object) =>
      (await s3.headObject(object).catch(ignoreMissing))?.LastModified?.getTime(),
    )
  }

  async touch(name: string): Promise<void> {
    const key = this.#key(name)
    const CopySource = [this.#bucket.name, ...key.split('/')].map(encodeURIComponent).join('/')
    await this.#bucket.request('written', key, (s3, object) =>
      s3.copyObject({ ...object, CopySource, MetadataDirective: 'REPLACE' }),
    )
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
    for (const key of await this.#keys(undefined)) await this.#delete(key)
  }

  #key(name: string): string {
    return path.posix.join(this.#prefix, name)
  }

  async #delete(key: string): Promise<void> {
    await this.#bucket.request('deleted', key, (s3, object) => s3.deleteObject(object).catch(ignoreMissing))
  }

  async #keys(delimiter: string | undefined): Promise<string[]> {
    const keys: string[] = []
    let token: string | undefined
    do {
      const page = await this.#bucket.request('listed', this.#prefix, (s3, { Bucket }) =>
        s3.listObjectsV2({ Bucket, Prefix: this.#prefix, Delimiter: delimiter, ContinuationToken: token }),
      )
      const { Contents = [], CommonPrefixes = [] } = page
      keys.push(...Contents.flatMap(({ Key }) => Key ?? []), ...CommonPrefixes.flatMap(({ Prefix }) => Prefix ?? []))
      token = page.IsTruncated === true ? page.NextContinuationToken : undefined
    } while (token !== undefined)
    return keys
  }
}
