/** The connection to an S3 bucket: configuration from the standard AWS variables, retries and error codes. */
import { S3 } from '@aws-sdk/client-s3'
import { type Context, EXIT, printable, UsageError } from '../../cli/index.ts'
import { withRetries } from '../../cli/retry.ts'
import { StorageError } from './storage.ts'

const CONNECT_MS = 5_000
/** A request fails once its connection has been silent for this long, however large it is. */
const IDLE_MS = 20_000
const CREDENTIALS_HINT = 'check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, and the bucket policy'
const ENDPOINT_HINT = 'check that the bucket exists, and the values of AWS_ENDPOINT_URL and AWS_REGION'

interface S3Object {
  readonly Bucket: string
  readonly Key: string
}

export class S3Bucket {
  readonly name: string
  readonly #client: S3
  readonly #context: Pick<Context, 'clock'>

  constructor(name: string, context: Pick<Context, 'env' | 'clock'>) {
    this.name = name
    this.#context = context
    this.#client = createClient(context.env)
  }

  /** Runs an idempotent request with retries. Rejects with StorageError. */
  request<Result>(
    action: 'read' | 'written' | 'listed' | 'deleted',
    key: string,
    work: (client: S3, object: S3Object) => Promise<Result>,
  ): Promise<Result> {
    return withRetries({ context: this.#context, chosenTimeoutMs: undefined }, () =>
      work(this.#client, { Bucket: this.name, Key: key }).catch((error: Error) => {
        throw storageError(`s3://${this.name}/${key} cannot be ${action}`, error)
      }),
    )
  }
}

/** A rejection handler for requests whose object or upload may not exist. A missing bucket remains an error. */
export function ignoreMissing(error: Error): undefined {
  if (!['NoSuchKey', 'NotFound', 'NoSuchUpload'].includes(error.name)) throw error
  return undefined
}

/** Without keys in the environment, the SDK looks for a profile, a web identity, and a container or instance role. */
function createClient(env: Context['env']): S3 {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: token } = env
  const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL
  if (endpoint && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new UsageError('AWS_ENDPOINT_URL must be http://HOST:PORT or https://HOST:PORT')
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || (env.AWS_PROFILE ? undefined : 'us-east-1')
  // The SDK's version is pinned, so its notice that later versions drop Node 20 does not concern the user.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true'
  return new S3({
    ...(region && { region }),
    ...(endpoint && { endpoint, forcePathStyle: true }),
    ...(accessKeyId &&
      secretAccessKey && { credentials: { accessKeyId, secretAccessKey, ...(token && { sessionToken: token }) } }),
    followRegionRedirects: true,
    // The SDK's retry corrects clock skew. `request` adds those that outlast a restart and cover response bodies.
    maxAttempts: 2,
    // Many compatible servers lack the newer checksums. Uploads send Content-MD5, and manifests hold SHA-256 digests.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: IDLE_MS },
  })
}

function storageError(
  what: string,
  { name, message, code, $metadata }: Error & { code?: string; $metadata?: { httpStatusCode?: number } },
): StorageError {
  const status = $metadata?.httpStatusCode
  const text = `${what}: ${printable(message || code || name)}${status === undefined ? '' : ` (HTTP ${status})`}`
  if (status === 401 || status === 403 || ['CredentialsProviderError', 'ExpiredToken'].includes(name))
    return new StorageError(EXIT.failed, 'PERMISSION_DENIED', text, [], CREDENTIALS_HINT)
  const isRejected = status !== undefined && status >= 300 && status < 500 && ![408, 409, 429].includes(status)
  return isRejected && !['RequestTimeout', 'BadDigest', 'NoSuchUpload'].includes(name)
    ? new StorageError(EXIT.failed, 'INVALID_ARGUMENT', text, [], ENDPOINT_HINT)
    : new StorageError(EXIT.unavailable, 'UNAVAILABLE', text)
}
