/**
 * Tells the responses of S3 from those of a proxy, a load balancer or another server at its address.
 *
 * The SDK takes any 2xx for a success, and leaves out the fields that it does not find, so an HTML page is an empty
 * listing or a stored object. It also names any 404 `NotFound`. Here, a response counts only if it has what S3 always
 * sends for that operation. Any other says nothing about the bucket, and is an outage unless it refuses the
 * request's size.
 *
 * A request id is no such evidence, because some compatible servers send none.
 */
import { hash } from 'node:crypto'
import type {
  CompleteMultipartUploadOutput,
  CreateMultipartUploadOutput,
  CreateSessionOutput,
  GetObjectOutput,
  ListObjectsOutput,
  S3,
} from '@aws-sdk/client-s3'

export class ForeignResponse extends Error {
  readonly status: number | undefined

  constructor(status: number | undefined) {
    super(`the response is incomplete, or does not come from S3 (HTTP ${status})`)
    this.status = status
  }
}

interface Exchange {
  readonly input: { readonly Prefix?: string }
  readonly output: CompleteMultipartUploadOutput &
    CreateMultipartUploadOutput &
    Partial<CreateSessionOutput> &
    GetObjectOutput &
    ListObjectsOutput
  /** The SDK has buffered the body, except that of GetObject. */
  readonly response: { readonly statusCode: number; readonly body: Uint8Array }
}

/** A command without an entry never succeeds. */
const IS_SUCCESS: Readonly<Record<string, (exchange: Exchange) => boolean>> = {
  ListObjectsCommand: isListing,
  ListObjectsV2Command: isListing,
  ListMultipartUploadsCommand: ({ output }) => (output.IsTruncated ?? output.Bucket) !== undefined,
  // Only the content distinguishes an object from a static file; see `provesContent`.
  GetObjectCommand: () => true,
  PutObjectCommand: isStored,
  UploadPartCommand: isStored,
  CreateMultipartUploadCommand: ({ output }) => Boolean(output.UploadId),
  CompleteMultipartUploadCommand: ({ output }) => Boolean(output.ETag || output.Key),
  DeleteObjectCommand: isDeleted,
  AbortMultipartUploadCommand: isDeleted,
  // The SDK sends this itself, to sign the requests for a directory bucket.
  CreateSessionCommand: ({ output }) => output.Credentials !== undefined,
}

/** Makes the client reject with ForeignResponse. Errors from the network and the sources of credentials are unchanged. */
export function rejectForeignResponses(client: S3): S3 {
  client.middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const result = await next(args).catch((error: Error & ErrorFields) => {
          const status = error.$metadata?.httpStatusCode
          throw status === undefined || isS3Error(error) ? error : new ForeignResponse(status)
        })
        const exchange = { ...result, input: args.input } as Exchange
        if (!IS_SUCCESS[commandName]?.(exchange)) throw new ForeignResponse(exchange.response.statusCode)
        return result
      },
    { step: 'build' },
  )
  return client
}

/** Whether the headers show that `content` is a whole object. The ETag of a multipart upload, for one, does not. */
export function provesContent(response: GetObjectOutput, content: Buffer): boolean {
  // With a KMS key, no ETag is a digest.
  if (response.ServerSideEncryption?.startsWith('aws:kms') && response.ContentLength === content.length) return true
  return response.ETag === `"${hash('md5', content)}"`
}

interface ErrorFields {
  /** From the error document. Unlike `name`, the SDK never supplies it. */
  readonly Code?: unknown
  readonly $metadata?: { readonly httpStatusCode?: number }
}

function isS3Error({ Code, $metadata }: ErrorFields): boolean {
  return typeof Code === 'string' && ($metadata?.httpStatusCode !== 404 || Code.startsWith('NoSuch'))
}

/** A cache that ignores the query returns the listing of another prefix. */
function isListing({ input, output }: Exchange): boolean {
  return (output.IsTruncated ?? output.Name) !== undefined && (output.Prefix ?? input.Prefix) === input.Prefix
}

/** Web servers also send ETags, but these are weak or come with a page. */
function isStored({ output, response }: Exchange): boolean {
  return output.ETag !== undefined && !output.ETag.startsWith('W/') && response.body.length === 0
}

function isDeleted({ response }: Exchange): boolean {
  return response.statusCode === 204
}
