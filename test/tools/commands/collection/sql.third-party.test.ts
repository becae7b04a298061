/** Loads `flotilla collection export` into DuckDB and PostgreSQL with the statements of the metering guide. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { chownSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { run } from '../../../support/cli/run.ts'
import { startStore } from '../../../support/cluster/running-store.ts'
import { codeBlocks } from '../../../support/markdown.ts'
import { ROOT } from '../../../support/places.ts'
import { temporaryDirectory } from '../../../support/temporary-directory.ts'

const DUCKDB = process.env.DUCKDB_BIN ?? 'duckdb'
const POSTGRES = process.env.POSTGRES_BIN ?? 'postgres'
const NOBODY = { uid: 65_534, gid: 65_534 }
const [FOR_DUCKDB, FOR_POSTGRES] = codeBlocks(readFileSync(path.join(ROOT, 'docs/guides/metering.md'), 'utf8'), 'sql')

const ODD = 'b "q" \\ \'é\', 東京/😀'
const RECORDS = [
  { tenant: 'acme', id: '1', note: 'say "hi", a\\new\\table \\. \\N', long: '9007199254740993' },
  { tenant: 'acme', id: ODD, note: 'line\nbreak\ttab \u0001\u0002 \u2028', long: '-123456789012345678901234567890' },
  { tenant: ODD, id: '1', note: 'Grüße, 東京 😀', long: '18446744073709551616' },
]
/** The last record has line breaks, so it is exported as `recordText`. */
const INPUT = RECORDS.map((record, i) =>
  JSON.stringify({ ...record, qty: 2 ** 52 + i }, undefined, i === 2 ? 1 : 0).replace(`"${record.long}"`, record.long),
).join('\n')
const SUMS = ['9007199254740993', '4503599627370498']
const SELECT = `SELECT json_array(tenant, id, record->>'note', record->>'long') FROM events ORDER BY tenant, id;`

function skipWithout(program: string, variable: string): { readonly skip: string | false } {
  return { skip: spawnSync(program, ['--version']).status !== 0 && `requires ${program} on PATH or in ${variable}` }
}

/** The guide's query prints a line for each tenant, and `SELECT` one for each record. */
function assertLoaded(output: string): void {
  const lines = output.split('\n').slice(0, -1)
  assert.deepEqual(lines.slice(0, 2), [`acme|${SUMS[0]}`, `${ODD}|${SUMS[1]}`])
  assert.deepEqual(
    lines.slice(2).map((line) => JSON.parse(line)),
    RECORDS.map((record) => Object.values(record)),
  )
}

test("the guide's statements load an export", async (t) => {
  const { base } = await startStore(t)
  const cwd = temporaryDirectory(t)
  for (const words of [
    ['create', 'events', '--partition-by', 'tenant'],
    ['import', 'events', '-', '--id', 'id'],
    ['export', 'events', '--file', path.join(cwd, 'events.ndjson')],
  ]) {
    const { exitCode, stderr } = await run(['collection', '-e', base, ...words], { stdin: INPUT })
    assert.equal(exitCode, 0, stderr)
  }
  // Variables such as PGHOSTADDR would lead the tools to another server.
  const options = { cwd, env: { PATH: process.env.PATH, HOME: cwd }, encoding: 'utf8' } as const

  await t.test('into DuckDB', skipWithout(DUCKDB, 'DUCKDB_BIN'), () => {
    assertLoaded(
      execFileSync(DUCKDB, ['-bail', '-list', '-noheader'], { ...options, input: `${FOR_DUCKDB}\n${SELECT}` }),
    )
  })

  await t.test('into PostgreSQL', skipWithout(POSTGRES, 'POSTGRES_BIN'), (t) => {
    const tool = (name: string): string => POSTGRES.replace(/postgres$/, name)
    // PostgreSQL refuses to run as root. Only the owner of its directory can reach the socket there.
    const directory = temporaryDirectory(t)
    const user = process.getuid?.() === 0 ? NOBODY : undefined
    if (user !== undefined) chownSync(directory, user.uid, user.gid)
    const serve = (name: string, ...args: string[]): string =>
      execFileSync(tool(name), ['-D', 'data', ...args], { ...options, cwd: directory, ...user })
    serve('initdb', '-U', 'test', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync')
    serve('pg_ctl', '-l', 'log', '-o', `-h '' -k '${directory}'`, 'start')
    try {
      const args = ['-h', directory, '-U', 'test', '-XAtq', '-v', 'ON_ERROR_STOP=1', 'postgres']
      assertLoaded(execFileSync(tool('psql'), args, { ...options, input: `${FOR_POSTGRES}\n${SELECT}` }))
    } finally {
      serve('pg_ctl', '-m', 'immediate', 'stop')
    }
  })
})
