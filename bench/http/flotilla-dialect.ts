/** Flotilla over HTTP: `PUT` and `GET /kv/{key}`, raw bytes both ways, problems as RFC 9457 JSON. */
import type { HttpDialect } from './dialect.ts'
import { readProblem } from './problem.ts'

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
