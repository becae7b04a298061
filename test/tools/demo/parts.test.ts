/** Unit tests for the demo: log rotation, log filtering, port checks and colours. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { LogFile } from '../../../tools/demo/child-store.ts'
import { formatWarning, StartupProgress, styleOf } from '../../../tools/demo/demo.ts'
import { probePort } from '../../../tools/demo/ports.ts'
import { VirtualClock } from '../../support/clocks/virtual-clock.ts'

test('a log file appends, and rotates when full', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-log-'))
  try {
    const file = path.join(directory, 'flotilla.log')
    const fail = (error: Error): void => assert.fail(error)
    const first = new LogFile(file, fail, 100)
    first.write('one\n')
    await first.close()
    const second = new LogFile(file, fail, 100)
    second.write(`${'x'.repeat(120)}\n`)
    second.write('two\n')
    await second.close()
    assert.equal(readFileSync(file, 'utf8'), 'two\n')
    for (const text of ['y'.repeat(100), 'three\n', 'four\n']) {
      const next = new LogFile(file, fail, 100)
      next.write(text)
      await next.close()
    }
    assert.equal(readFileSync(file, 'utf8'), 'three\nfour\n')
    assert.equal(readFileSync(`${file}.1`, 'utf8'), `two\n${'y'.repeat(100)}`)
    assert.deepEqual(readdirSync(directory).sort(), ['flotilla.log', 'flotilla.log.1'])
  } finally {
    rmSync(directory, { recursive: true })
  }
})

test("shows only warnings and errors from a store's log", () => {
  assert.equal(formatWarning('{"level":30,"time":"t","store":"s1","msg":"fine"}'), undefined)
  assert.equal(formatWarning('{"level":40,"time":"t","store":"s1","group":3,"msg":"slow"}'), 'warning: slow group=3')
  assert.equal(formatWarning('{"level":50,"time":"t","store":"s1","msg":"bad"}'), 'error: bad')
  assert.equal(formatWarning('{"level":40'), undefined)
  assert.equal(formatWarning('error: UNAVAILABLE: taken'), 'error: UNAVAILABLE: taken')
  assert.equal(formatWarning('  try: something'), undefined)
})

test('a slow start is explained once, and its reminders continue', () => {
  const clock = new VirtualClock()
  const lines: string[] = []
  const progress = new StartupProgress(clock, ['s1', 's2'], 'data/*/flotilla.log', (line) => lines.push(line))
  const explanations = () => lines.filter((line) => line.includes('data/*/flotilla.log')).length
  progress.ready('s1')
  clock.advance(20_000)
  assert.equal(explanations(), 0)
  clock.advance(100_000)
  assert.equal(explanations(), 1)
  assert.match(lines.at(-1) ?? '', /waiting for s2 after 120 s/)
})

test('detects a port in use', async () => {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0
  assert.equal(await probePort(port), 'EADDRINUSE')
  await new Promise((resolve) => server.close(resolve))
  assert.equal(await probePort(port), undefined)
})

test('uses colours only when enabled', () => {
  assert.equal(styleOf(false).bold('x'), 'x')
  assert.equal(styleOf(true).bold('x'), '\u001b[1mx\u001b[0m')
})
