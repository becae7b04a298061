/** When scheduled backups begin, on a clock that the test moves. */
import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { parseInterval, runSchedule } from '../../tools/backup/schedule.ts'
import { CliError, type Context, EXIT } from '../../tools/cli/index.ts'

const STOP = new CliError(EXIT.interrupted, 'ABORTED', 'stopped')
const AWAY = new CliError(EXIT.unavailable, 'UNAVAILABLE', 'nobody answers')

/** A schedule of 100 s that starts at second 0. Each backup takes so many seconds, or fails so; a signal comes after the last. */
async function play(lastSecond: number | undefined, backups: readonly (number | Error)[]) {
  let nowMs = 0
  const began: number[] = []
  const after = (delayMs: number, run: () => void): void => {
    nowMs += delayMs
    run()
  }
  const stderr = new PassThrough()
  const ending = await runSchedule({ clock: { wallMs: () => nowMs, after }, stderr } as unknown as Context, {
    everyMs: 100_000,
    lastMs: lastSecond === undefined ? undefined : lastSecond * 1000,
    interrupted: () => {
      if (began.length === backups.length) throw STOP
    },
    save: () => {
      const backup = backups[began.length] ?? 0
      const takenMs = nowMs
      began.push(nowMs / 1000)
      if (backup instanceof Error) return Promise.reject(backup)
      nowMs += backup * 1000
      return Promise.resolve(takenMs)
    },
  }).catch((error: unknown) => error)
  return { began, ending, said: String(stderr.read()) }
}

test('the interval counts from the start of a backup, and a long one is followed by just one', async () => {
  const { began, ending } = await play(undefined, [10, 350, 10, 10])
  assert.deepEqual(began, [0, 100, 450, 550])
  assert.equal(ending, STOP)
})

test('a restarted schedule counts from the newest backup, unless that is overdue or dated in the future', async () => {
  const { began, said } = await play(-30, [1, 1])
  assert.deepEqual(began, [70, 170])
  assert.match(said, /^the next backup begins at 1970-01-01T00:01:10.000Z\n/)
  assert.deepEqual((await play(-5_000, [1, 1])).began, [0, 100])
  assert.deepEqual((await play(5_000, [1, 1])).began, [0, 100])
})

test('a cluster that is away is reported and tried again soon', async () => {
  const { began, said } = await play(undefined, [AWAY, new CliError(EXIT.failed, 'SNAPSHOT_LOST', 'lost'), 1, 1])
  assert.deepEqual(began, [0, 30, 60, 160])
  assert.match(said, /warning: the backup failed: UNAVAILABLE: nobody answers/)
})

test('a failure that needs a person ends the schedule', async () => {
  for (const failure of [new CliError(EXIT.failed, 'UNAUTHENTICATED', 'no'), new Error('ENOSPC')]) {
    const { began, ending } = await play(undefined, [1, failure, 1])
    assert.deepEqual([began, ending], [[0, 100], failure])
  }
})

test('intervals are whole seconds, minutes, hours or days', () => {
  assert.deepEqual(['1s', '90m', '6h', '7d'].map(parseInterval), [1_000, 5_400_000, 21_600_000, 604_800_000])
  for (const text of ['', '6', '0h', '-1h', '500ms', '367d', 'daily', '0 3 * * *'])
    assert.throws(() => parseInterval(text), /is no interval from 1s to 366d, such as 30m, 6h or 1d/, text)
})
