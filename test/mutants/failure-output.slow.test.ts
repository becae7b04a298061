/** A failing seed, caused by a mutant in a copy of the sources, must print enough to debug it. */
// Runs in a process of its own: simulations close the real world.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { ROOT } from '../support/places.ts'
import { MUTANTS, WorkingCopy } from './index.ts'

const PLANTED = 'any revision satisfies a condition'
const SEEDS_MAX = 20
/** A longer run also breaks transactions, whose checker reports first. */
const OPTIONS = ['--ticks', '60', '--faults', 'none']

interface Run {
  readonly status: number | null
  readonly stdout: string
  readonly stderr: string
}

function run(directory: string, words: readonly string[]): Run {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['tools/dev/sim/main.js', ...words], {
    cwd: directory,
    encoding: 'utf8',
  })
  return { status, stdout, stderr }
}

/** Returns the first seed that fails on one key, with an acknowledged write in its trace. Any change shifts the seeds. */
function failureOfKey(directory: string): Run & { readonly seed: string; readonly key: string } {
  const failures: string[] = []
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const result = run(directory, ['--seed', String(seed), ...OPTIONS])
    const [, key] =
      /^key "(\S+)" is not linearizable: \d+ of its \d+ operations have no order/m.exec(result.stderr) ?? []
    const isWrite = (line: string) => ['put', 'delete'].some((write) => line.includes(`${write} ${key}`))
    if (key !== undefined && traceOf(result.stderr).some((line) => isWrite(line) && line.includes('done')))
      return { ...result, seed: String(seed), key }
    failures.push(result.stderr)
  }
  return assert.fail(failures.join('\n'))
}

function traceOf(output: string): string[] {
  return output.split('\n').filter((line) => /^ +\d+\.\d{3} ms {2}/.test(line))
}

test('a failing seed prints seed, commit, what is wrong, the shortest trace and the command that replays it', async () => {
  const mutant = MUTANTS.find(({ id }) => id === PLANTED)
  assert(mutant !== undefined)
  const workshop = new WorkingCopy(ROOT)
  try {
    await workshop.with(mutant, async () => {
      const compiled = `${workshop.directory}/dist`
      const { status, stdout, stderr, seed, key } = failureOfKey(compiled)
      assert.equal(status, 1, stdout + stderr)
      assert.match(stderr, new RegExp(`^FAILURE of seed ${seed} at \\d+\\.\\d+ virtual ms, commit \\S+$`, 'm'))
      // The trace: of the time and the key of the counterexample, and nothing else.
      const heading = /^from [\d.]+ to [\d.]+ ms, without those about others than group (\d+) and key (\S+):$/m.exec(
        stderr,
      )
      assert.equal(heading?.[2], key)
      const trace = traceOf(stderr)
      assert(trace.length <= 60, `${trace.length} lines`)
      for (const line of trace) {
        const [, group] = /: group (\d+) /.exec(line) ?? []
        assert(group === undefined || group === heading?.[1], line)
      }
      const replay = /^replay: npm run sim -- (.+)$/m.exec(stderr)?.[1]
      assert.equal(replay, ['--seed', seed, ...OPTIONS].join(' '))
      const again = run(compiled, replay?.split(' ') ?? [])
      assert.equal(again.stderr, stderr, 'the replay is another run')

      // Among many seeds the same is printed.
      const first = run(compiled, ['--from', seed, '--count', '2', '--jobs', '1', '--first', ...OPTIONS])
      assert.match(first.stdout, /^1 seeds, .* 1 failed$/m)
      assert(first.stderr.includes(stderr.trim()), first.stderr)
      assert.match(first.stdout, new RegExp(`^failed seeds: ${seed}$`, 'm'))
    })
  } finally {
    workshop.close()
  }
})

test('a seed that hangs or crashes is reported, and the campaign continues', async () => {
  const places = {
    id: 'hang',
    area: 'machine',
    file: 'src/testing/simulate.ts',
    before: '  const { seed, ticks = TICKS_DEFAULT, onLine } = options\n',
    breaks: 'the simulator itself',
  } as const
  const harm = "if (seed === 1) for (;;);\n  if (seed === 2) process.kill(process.pid, 'SIGKILL')\n"
  const workshop = new WorkingCopy(ROOT)
  try {
    await workshop.with({ ...places, after: `${places.before}  ${harm}` }, async () => {
      const compiled = `${workshop.directory}/dist`
      const words = ['--from', '1', '--count', '3', '--jobs', '1', '--seed-seconds', '8', '--ticks', '20']
      const { status, stdout, stderr } = run(compiled, words)
      assert.equal(status, 1)
      assert.match(
        stderr,
        /FAILURE of seed 1: it did not end within 8 s, commit \S+\nreplay: npm run sim -- --seed 1 --ticks 20/,
      )
      assert.match(stderr, /FAILURE of seed 2: its process ended with SIGKILL/)
      assert.match(stdout, /^3 seeds, .* 2 failed$/m)
    })
  } finally {
    workshop.close()
  }
})
