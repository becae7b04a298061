/** The deadlines of commands that share a commit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Command, commitTimeoutMs } from '../../src/executor/command.ts'

test('a commit lasts until the last deadline, but at most two seconds beyond the first', () => {
  const timeoutOf = (...deadlines: number[]): number =>
    commitTimeoutMs(
      deadlines.map((deadlineMs) => ({ deadlineMs }) as Command),
      1_000,
    )
  assert.equal(timeoutOf(5_000, 5_800), 4_800)
  assert.equal(timeoutOf(61_000, 12_000), 13_000)
  assert.equal(timeoutOf(1_100), 1_000)
})
