/** `bench features` on real processes, with little data. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { Result } from '../../../bench/features/features-command.ts'
import { WORKLOADS } from '../../../bench/features/workloads.ts'
import { ChildProcesses, FlotillaSystem } from '../../../bench/systems/index.ts'
import { program } from '../../support/places.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const directory = temporaryDirectory()

function features(...words: readonly string[]): Promise<{ readonly stdout: string }> {
  return promisify(execFile)(process.execPath, [...program('bench/main'), 'features', '--dir', directory, ...words])
}

test('an invalid option fails before anything is started', async () => {
  await assert.rejects(features('--workloads', 'count,sum'), { code: 2, stdout: '' })
  await assert.rejects(features('--scale', '0'), { code: 2, stdout: '' })
})

test('a run measures every workload through both interfaces, and leaves only its results', {
  skip: new FlotillaSystem(new ChildProcesses()).missing() ?? false,
}, async () => {
  const file = join(directory, 'results.json')
  const { stdout } = await features('--scale', '0.01', '--rounds', '1', '--idle', '0', '--json', file)
  const { results }: { results: Result[] } = JSON.parse(readFileSync(file, 'utf8'))
  assert.deepEqual(
    results.map((each) => [each.interface, each.workload, each.units, each.cpuMicroseconds.length]),
    ['http', 'embedded'].flatMap((name) =>
      Object.entries(WORKLOADS).map(([workload, { units }]) => [name, workload, units / 100, 1]),
    ),
  )
  const cells = /^\| `count`.*$/m.exec(stdout)?.[0].split('|').slice(3, -1)
  const counts = results.filter(({ workload }) => workload === 'count')
  assert.deepEqual(
    cells?.map((cell) => cell.trim()),
    counts.map(({ cpuMicroseconds }) => cpuMicroseconds[0]?.toFixed(1)),
  )
  assert.deepEqual(readdirSync(directory), ['results.json'])
})
