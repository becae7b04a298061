/** The connection to an S3 bucket: configuration from the standard AWS variables, retries and error codes. */
import { S3, type S3ClientConfig } from '@aws-sdk/client-s3'
import { type Context, EXIT, printable, UsageError } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { ForeignResponse, rejectForeignResponses } from './s3-responses.ts'
import { StorageError } from './storage.ts'

const CONNECT_MS = 5_000
/** A request fails once its connection has been silent for this long, however large it is. */
const IDLE_MS = 20_000
const CREDENTIALS_HINT = 'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, and the bucket policy'
const ENDPOINT_HINT = 'check that the bucket exists, and the values of AWS_ENDPOINT_URL and AWS_REGION'
const PROXY_HINT = 'check AWS_ENDPOINT_URL, and any proxy before the server'
const SIZE_HINT = 'remove the limit on request bodies in the proxy before the server; a request can exceed 8 MiB'
const EXPIRED_CREDENTIALS = ['ExpiredToken', 'ExpiredTokenException', 'TokenRefreshRequired']
const TRANSIENT_ERRORS = ['RequestTimeout', 'BadDigest', 'NoSuchUpload']

export interface S3Object {
  readonly Bucket: string
  readonly Key: string
}

/** The credentials have expired or could not be reloaded. Their source may yet provide new ones. */
class StaleCredentials extends StorageError {}

/** The server has answered 403. */
export class AccessDenied extends StorageError {}

export class S3Bucket {
  readonly name: string
  readonly #config: S3ClientConfig
  readonly #context: Pick<Context, 'clock'>
  #client: S3
  #hasSucceeded = false

  constructor(name: string, context: Pick<Context, 'env' | 'clock'>) {
    this.name = name
    this.#context = context
    this.#config = configOf(context.env)
    this.#client = rejectForeignResponses(new S3(this.#config))
  }

  /** Runs an idempotent request with retries. Rejects with StorageError. */
  async request<Result>(
    action: 'read' | 'written' | 'listed' | 'deleted',
    key: string,
    work: (client: S3, object: S3Object) => Promise<Result>,
  ): Promise<Result> {
    const attempt = async (): Promise<Result> => {
      const client = this.#client
      const result = await work(client, { Bucket: this.name, Key: key }).catch((error: Error) => {
        const needsCredentials =
          EXPIRED_CREDENTIALS.includes(error.name) || (this.#hasSucceeded && error.name === 'CredentialsProviderError')
        // A client caches credentials that state no expiry time indefinitely. Its successor shares its connections.
        if (needsCredentials && client === this.#client)
          this.#client = rejectForeignResponses(
            new S3({ ...this.#config, requestHandler: client.config.requestHandler }),
          )
        throw storageError(`s3://${this.name}/${key} cannot be ${action}`, error, needsCredentials)
      })
      this.#hasSucceeded = true
      return result
    }
    try {
      return await withRetries({ context: this.#context, chosenTimeoutMs: undefined }, attempt)
    } catch (error) {
      // Only a restart can replace credentials from the environment.
      const mayRecover = this.#hasSucceeded && this.#config.credentials === undefined
      if (mayRecover || !(error instanceof StaleCredentials)) throw error
      throw new StorageError(EXIT.failed, 'PERMISSION_DENIED', error.message, [], error.hint)
    }
  }
}

/** A rejection handler for requests whose object or upload may not exist. A missing bucket remains an error. */
export function ignoreMissing(error: Error): undefined {
  if (!['NoSuchKey', 'NoSuchUpload'].includes(error.name)) throw error
  return undefined
}

/** Whether a retry may succeed, although the status is that of a bad request. */
export function isRetryable({ name }: Error): boolean {
  return TRANSIENT_ERRORS.includes(name) || EXPIRED_CREDENTIALS.includes(name)
}

export function isRejection(status: number | undefined): boolean {
  return status !== undefined && status >= 300 && status < 500 && ![408, 409, 429].includes(status)
}

/** Without keys in the environment, the SDK looks for a profile, a web identity, and a container or instance role. */
function configOf(env: Context['env']): S3ClientConfig & { readonly ignoreCache: boolean } {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: token } = env
  const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL
  if (endpoint && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new UsageError('AWS_ENDPOINT_URL must be http://HOST:PORT or https://HOST:PORT')
  const style = env.AWS_S3_ADDRESSING_STYLE || 'auto'
  if (!['auto', 'path', 'virtual'].includes(style))
    throw new UsageError(`AWS_S3_ADDRESSING_STYLE must be auto, path or virtual, but is ${JSON.stringify(style)}`)
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || (env.AWS_PROFILE ? undefined : 'us-east-1')
  return {
    ...(region && { region }),
    ...(endpoint && { endpoint }),
    forcePathStyle: style === 'auto' ? Boolean(endpoint) : style === 'path',
    ...(accessKeyId &&
      secretAccessKey && { credentials: { accessKeyId, secretAccessKey, ...(token && { sessionToken: token }) } }),
    // The SDK passes this to its credential providers, which otherwise read the credentials file once per process.
    ignoreCache: true,
    followRegionRedirects: true,
    // The SDK's retry corrects clock skew. `request` adds those that outlast a restart and cover response bodies.
    maxAttempts: 2,
    // Many compatible servers lack the newer checksums. Uploads send Content-MD5, and manifests hold SHA-256 digests.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: IDLE_MS },
  }
}

function storageError(
  what: string,
  error: Error & { code?: string; $metadata?: { httpStatusCode?: number } },
  needsCredentials: boolean,
): StorageError {
  const { name, message, code, $metadata } = error
  const status = $metadata?.httpStatusCode
  const text = `${what}: ${printable(message || code || name)}${status === undefined ? '' : ` (HTTP ${status})`}`
  if (error instanceof ForeignResponse)
    return error.status === 413
      ? new StorageError(EXIT.failed, 'INVALID_ARGUMENT', text, [], SIZE_HINT)
      : new StorageError(EXIT.unavailable, 'UNAVAILABLE', text, [], PROXY_HINT)
  if (needsCredentials) return new StaleCredentials(EXIT.unavailable, 'UNAVAILABLE', text, [], CREDENTIALS_HINT)
  if (status === 507 || name.endsWith('QuotaExceeded')) return new StorageError(EXIT.unavailable, 'DISK_FULL', text)
  if (status === 403) return new AccessDenied(EXIT.failed, 'PERMISSION_DENIED', text, [], CREDENTIALS_HINT)
  if (status === 401 || name === 'CredentialsProviderError')
    return new StorageError(EXIT.failed, 'PERMISSION_DENIED', text, [], CREDENTIALS_HINT)
  return isRejection(status) && !TRANSIENT_ERRORS.includes(name)
    ? new StorageError(EXIT.failed, 'INVALID_ARGUMENT', text, [], ENDPOINT_HINT)
    : new StorageError(EXIT.unavailable, 'UNAVAILABLE', text)
}
