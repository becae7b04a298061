/**
 * etcd's HTTP gateway: `POST /v3/kv/put` and linearizable `/v3/kv/range`, with base64 in JSON. The value is located
 * without parsing the body, because the generator shares the CPU with the servers.
 */
import type { HttpDialect } from './dialect.ts'

const VALUE_FIELD = Buffer.from('"value":"')
const QUOTE = 0x22

export function etcdDialect(): HttpDialect {
  return {
    name: 'etcd-http',
    writePut(request, host, key, value) {
      const body = `{"key":"${base64(key)}","value":"${value.toString('base64')}"}`
      request.text(`POST /v3/kv/put HTTP/1.1\r\nHost: ${host}\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    },
    writeGet(request, host, key) {
      const body = `{"key":"${base64(key)}"}`
      request.text(`POST /v3/kv/range HTTP/1.1\r\nHost: ${host}\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    },
    writeScan(request, host, start, end, limit) {
      const body = `{"key":"${base64(start)}","range_end":"${base64(end)}","limit":${limit}}`
      request.text(`POST /v3/kv/range HTTP/1.1\r\nHost: ${host}\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
    },
    readScan(body) {
      const { kvs = [] } = JSON.parse(body.toString()) as { kvs?: { key: string; value: string }[] }
      return kvs.map(({ key, value }) => ({
        key: Buffer.from(key, 'base64').toString(),
        value: Buffer.from(value, 'base64'),
      }))
    },
    readPut(lane, status, _body, observer) {
      if (status === 200) observer.putDone(lane)
      // A 4xx response means that the write was not proposed. Any other failure has an unknown outcome.
      else observer.failed(lane, `HTTP_${status}`, status >= 400 && status < 500 ? 'none' : 'unknown')
    },
    readGet(lane, status, body, observer) {
      if (status !== 200) observer.failed(lane, `HTTP_${status}`, 'none')
      else observer.getDone(lane, decodedValue(body))
    },
  }
}

export function base64(key: string): string {
  return Buffer.from(key, 'latin1').toString('base64')
}

function decodedValue(body: Buffer): Buffer | undefined {
  const field = body.indexOf(VALUE_FIELD)
  if (field === -1) return undefined
  const start = field + VALUE_FIELD.length
  return Buffer.from(body.toString('latin1', start, body.indexOf(QUOTE, start)), 'base64')
}
