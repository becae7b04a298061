/**
 * Follows docs/guides/tutorial.md in one bash, with only the ports replaced. A `js` block is saved under the name that
 * the text gives it, an `sh` block must succeed, and the lines of a `text` block must appear in that block's output.
 * Links to the repository's packages replace the installation.
 */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { ManagedProcess } from '../../tools/dev/cluster/managed-process.ts'
import { findNatsServer, NATS_SERVER_ABSENT } from '../../tools/dev/cluster/nats-server.ts'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'
import { ROOT } from '../support/places.ts'

const WAIT_MS = 90_000
const NATS_SERVER = findNatsServer()
/** Runs the files `step-0`, `step-1` and so on as they appear, like commands that are pasted into a terminal. */
const TERMINAL = `
  set -e; exec 2>&1; cd "$0"
  for ((step = 0; ; step++)); do
    until [ -e step-$step ]; do sleep 0.05; done
    . ./step-$step
    echo "finished step $step"
  done`

function install(project: string, commands: string): void {
  const names = /^npm install \.\/flotilla-\*\.tgz (.+)$/m.exec(commands)?.[1]?.split(' ') ?? assert.fail(commands)
  const modules = path.join(project, 'node_modules')
  writeFileSync(path.join(project, 'package.json'), '{}')
  for (const name of ['flotilla', ...names]) {
    mkdirSync(path.dirname(path.join(modules, name)), { recursive: true })
    symlinkSync(name === 'flotilla' ? ROOT : path.join(ROOT, 'node_modules', name), path.join(modules, name))
  }
  mkdirSync(path.join(modules, '.bin'))
  const program = '#!/bin/sh\nexec node node_modules/flotilla/dist/tools/flotilla.js "$@"\n'
  writeFileSync(path.join(modules, '.bin/flotilla'), program, { mode: 0o755 })
}

test('the tutorial prints what it shows', { skip: NATS_SERVER === undefined && NATS_SERVER_ABSENT }, async (t) => {
  let page = readFileSync(path.join(ROOT, 'docs/guides/tutorial.md'), 'utf8')
  for (const port of [3001, 3002, 3003, 4223]) {
    page = page.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), String(await freePort()))
  }
  const project = mkdtempSync(path.join(tmpdir(), 'flotilla-tutorial-'))
  const programs = path.join(project, 'bin')
  mkdirSync(programs)
  symlinkSync(process.execPath, path.join(programs, 'node'))
  symlinkSync(NATS_SERVER ?? assert.fail(), path.join(programs, 'nats-server'))
  const terminal = new ManagedProcess('the terminal', ['bash', '-c', TERMINAL, project], {
    PATH: `${programs}${path.delimiter}${process.env.PATH}`,
    no_proxy: '127.0.0.1',
    npm_config_offline: 'true',
  })
  t.after(async () => {
    await terminal.kill()
    rmSync(project, { recursive: true, force: true })
  })

  let steps = 0
  let outputStart = 0
  let linesChecked = 0
  const printed = async (expected: string): Promise<void> => {
    const isPrinted = () => terminal.lines.slice(outputStart).some((line) => line.endsWith(expected))
    await poll(expected, WAIT_MS, () => isPrinted() || !terminal.isRunning).catch(() => undefined)
    assert.ok(isPrinted(), `"${expected}" is missing from:\n${terminal.lines.join('\n')}`)
  }
  for (const [, prose = '', language, block = ''] of page.matchAll(/([\s\S]*?)^```(\w+)\n([\s\S]*?)^```$/gm)) {
    if (language === 'js') {
      writeFileSync(path.join(project, /Save this as `(.+?)`/.exec(prose)?.[1] ?? assert.fail(prose)), block)
    } else if (language === 'text') {
      for (const line of block.trimEnd().split('\n')) {
        await printed(line)
        linesChecked++
      }
    } else if (block.includes('npm install')) {
      install(project, block)
    } else {
      assert.equal(language, 'sh')
      outputStart = terminal.lines.length
      writeFileSync(path.join(project, 'draft'), block)
      renameSync(path.join(project, 'draft'), path.join(project, `step-${steps}`))
      await printed(`finished step ${steps++}`)
    }
  }
  assert.ok(steps >= 8 && linesChecked >= 10, `${steps} steps, ${linesChecked} lines`)
  assert.doesNotMatch(terminal.lines.join('\n'), /^\s+at /m, 'the terminal shows a stack trace')
})
