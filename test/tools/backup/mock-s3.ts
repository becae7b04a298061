/** An in-memory S3 endpoint with the deviations of compatible servers. It lists two entries per page. */
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { openStorage } from '../../../tools/backup/storage/open-storage.ts'
import { clock } from '../../support/cli/run.ts'

const PAGE_ENTRIES = 2

/** How a truncated listing continues. The last two cannot be continued. */
type Paging = 'token' | 'next-marker' | 'last-key' | 'ignored-marker' | 'ignored-token'

type Objects = Map<string, { body: Buffer; modifiedMs: number }>

/** The response of a proxy in front of the server. */
export interface ProxyReply {
  readonly status: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Buffer
}

export async function startMockS3(t: TestContext) {
  const objects: Objects = new Map()
  /** The parts of unfinished uploads. An upload's id is its key. */
  const uploads = new Map<string, Buffer[]>()
  const state = {
    nowMs: 1e12,
    paging: 'token' as Paging,
    isExpired: (_request: IncomingMessage): boolean => false,
    isDenied: (_method: string | undefined, _key: string): boolean => false,
    lastUrl: '',
    conditions: 'honoured' as 'honoured' | 'ignored' | 'rejected',
    /** The number of further writes that are applied without a reply. */
    lostReplies: 0,
    /** May return the status and code of an error. */
    beforePut: (_request: IncomingMessage): [number, string] | undefined => undefined,
    /** May answer in place of the server. */
    proxy: (_request: IncomingMessage): ProxyReply | undefined => undefined,
    /** Under `kms` and `opaque`, an ETag is not the MD5 digest of the content. */
    etags: 'md5' as 'md5' | 'kms' | 'opaque',
  }
  const etagOf = (body: Buffer | undefined) => `"${hash(state.etags === 'md5' ? 'md5' : 'sha1', body ?? '')}"`
  const server = createServer(async (request, response) => {
    const body = await buffer(request)
    const reply = state.proxy(request)
    if (reply !== undefined) return response.writeHead(reply.status, reply.headers).end(reply.body)
    const url = new URL(`http://${request.headers.host}${request.url}`)
    state.lastUrl = url.hostname + url.pathname
    const key = decodeURIComponent(url.pathname).replace(/^\/(bucket\/|bucket--[\w-]+\/+)?/, '')
    const fail = (status: number, code: string) =>
      response.writeHead(status).end(element('Error', element('Code', code)))
    if (state.isExpired(request)) return fail(400, 'ExpiredToken')
    if (state.isDenied(request.method, key)) return fail(403, 'AccessDenied')
    const query = url.searchParams
    if (query.has('session')) {
      const fields = ['AccessKeyId', 'SecretAccessKey', 'SessionToken'].map((name) => element(name, 'session'))
      const credentials = element('Credentials', fields.join('') + element('Expiration', '2099-01-01T00:00:00Z'))
      return response.end(element('CreateSessionResult', credentials))
    }
    if (key === '')
      return response.end(query.has('uploads') ? uploadListing(uploads, query) : listing(objects, query, state.paging))
    if (query.has('uploads')) {
      uploads.set(key, [])
      return response.end(element('InitiateMultipartUploadResult', element('UploadId', key)))
    }
    if (query.has('uploadId')) {
      const parts = uploads.get(query.get('uploadId') ?? '')
      if (parts === undefined) return fail(404, 'NoSuchUpload')
      if (request.method === 'PUT') {
        parts[Number(query.get('partNumber')) - 1] = body
        return response.setHeader('ETag', etagOf(body)).end()
      }
      if (request.method === 'POST' && String(body).split('<Part>').length - 1 !== Object.keys(parts).length)
        return fail(400, 'InvalidPart')
      uploads.delete(key)
      if (request.method === 'DELETE') return response.writeHead(204).end()
      objects.set(key, { body: Buffer.concat(parts), modifiedMs: state.nowMs })
      if (state.lostReplies > 0 && state.lostReplies--) return response.destroy()
      return response.end(element('CompleteMultipartUploadResult', element('ETag', '"parts"')))
    }
    // A copy keeps the time of its source.
    if (request.headers['x-amz-copy-source']) return response.end(element('CopyObjectResult', ''))
    const error = request.method === 'PUT' && state.beforePut(request)
    if (error) return fail(...error)
    const etag = etagOf(objects.get(key)?.body)
    const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = request.headers
    if (state.conditions === 'rejected' && (ifMatch || ifNoneMatch)) return fail(501, 'NotImplemented')
    if (state.conditions === 'honoured' && ((ifMatch ?? etag) !== etag || (ifNoneMatch && objects.has(key))))
      return fail(412, 'PreconditionFailed')
    if (request.method === 'PUT') {
      objects.set(key, { body, modifiedMs: state.nowMs })
      if (state.lostReplies > 0 && state.lostReplies--) return response.destroy()
      return response.setHeader('ETag', etagOf(body)).end()
    }
    if (request.method === 'DELETE') {
      objects.delete(key)
      return response.writeHead(204).end()
    }
    const object = objects.get(key)
    if (object === undefined) return fail(404, 'NoSuchKey')
    if (state.etags === 'kms') response.setHeader('x-amz-server-side-encryption', 'aws:kms')
    response.setHeader('ETag', etag)
    return response.setHeader('Last-Modified', new Date(object.modifiedMs).toUTCString()).end(object.body)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  const env = { AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`, AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' }
  // The SDK reads this from the process.
  process.env.AWS_EC2_METADATA_DISABLED = 'true'
  /** The storage retries without a delay. */
  const open = (more: Record<string, string> = {}, bucket = 'bucket') =>
    openStorage(`s3://${bucket}/prod`, {
      env: { ...env, ...more },
      clock: { ...clock, after: (_, run) => clock.after(0, run) },
    })
  return Object.assign(state, { objects, uploads, port, env, open })
}

function listing(objects: Objects, query: URLSearchParams, paging: Paging): string {
  const prefix = query.get('prefix') ?? ''
  const after = paging.startsWith('ignored')
    ? ''
    : (query.get(paging === 'token' ? 'continuation-token' : 'marker') ?? '')
  const entries = [...objects.keys()]
    .filter((key) => key.startsWith(prefix))
    .map((key) => (query.has('delimiter') ? prefix + key.slice(prefix.length).replace(/\/.*/, '/') : key))
  const left = [...new Set(entries)].filter((entry) => entry > after).sort()
  const page = left.slice(0, PAGE_ENTRIES)
  const fields = page.map((entry) =>
    entry.endsWith('/')
      ? element('CommonPrefixes', element('Prefix', entry))
      : element('Contents', element('Key', entry) + element('Size', String(objects.get(entry)?.body.length))),
  )
  if (paging.endsWith('token')) fields.push(element('NextContinuationToken', page.at(-1)))
  if (paging === 'next-marker') fields.push(element('NextMarker', page.at(-1)))
  const head = element('Prefix', prefix) + element('IsTruncated', String(left.length > page.length))
  return element('ListBucketResult', head + fields.join(''))
}

function uploadListing(uploads: ReadonlyMap<string, unknown>, query: URLSearchParams): string {
  const fields = [...uploads.keys()]
    .filter((key) => key.startsWith(query.get('prefix') ?? ''))
    .map((key) => element('Upload', element('Key', key) + element('UploadId', key)))
  return element('ListMultipartUploadsResult', element('IsTruncated', 'false') + fields.join(''))
}

function element(name: string, content = ''): string {
  return `<${name}>${content}</${name}>`
}
