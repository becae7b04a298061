/** Flotilla over HTTP: `PUT` and `GET /kv/{key}`, raw bytes both ways, problems as RFC 9457 JSON. */
import type { HttpDialect } from './dialect.ts'
import { readProblem } from './problem.ts'

interface Page {
  readonly items: readonly { readonly key: string; readonly value: string; readonly encoding?: 'utf8' | 'base64' }[]
}

/** `headers` are CRLF-terminated lines added to every request. */
export function flotillaDialect(headers = ''): HttpDialect {
  return {
    name: 'flotilla-http',
    writePut(request, host, key, value) {
      request.text(`PUT /kv/${key} HTTP/1.1\r\nHost: ${host}\r\n${headers}Content-Length: ${value.length}\r\n\r\n`)
      request.bytes(value)
    },
    writeGet(request, host, key) {
      request.text(`GET /kv/${key} HTTP/1.1\r\nHost: ${host}\r\n${headers}\r\n`)
    },
    writeScan(request, host, start, end, limit) {
      request.text(`GET /kv?start=${start}&end=${end}&limit=${limit} HTTP/1.1\r\nHost: ${host}\r\n${headers}\r\n`)
    },
    readScan(body) {
      const { items } = JSON.parse(body.toString()) as Page
      return items.map(({ key, value, encoding }) => ({ key, value: Buffer.from(value, encoding) }))
    },
    readPut(lane, status, body, observer) {
      if (status === 204 || status === 200) {
        observer.putDone(lane)
        return
      }
      const problem = readProblem(status, body)
      observer.failed(lane, problem.code, problem.outcome)
    },
    readGet(lane, status, body, observer) {
      if (status === 200) {
        observer.getDone(lane, body)
        return
      }
      const problem = readProblem(status, body)
      if (problem.code === 'KEY_NOT_FOUND') observer.getDone(lane, undefined)
      else observer.failed(lane, problem.code, 'none')
    },
  }
}
