/** Configuration file encodings, and errors for common editing mistakes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configOf, errorsOf, load, loadGood } from './support.ts'

const TEXT = 'store:\n  id: s7\n  labels: { host: Zürich }\nraft:\n  tickMs: 40\n'

function utf16(text: string, isBigEndian: boolean): Buffer {
  const bytes = Buffer.from(text, 'utf16le')
  return isBigEndian ? bytes.swap16() : bytes
}

test('detects the file encoding', () => {
  const expected = configOf({ text: TEXT })
  assert.deepEqual(expected.store.labels, { host: 'Zürich' })
  const forms: Readonly<Record<string, Uint8Array>> = {
    'UTF-8 with a mark': Buffer.from(`\ufeff${TEXT}`),
    'UTF-16 of Windows': utf16(`\ufeff${TEXT}`, false),
    'UTF-16, big end first': utf16(`\ufeff${TEXT}`, true),
    'UTF-16 without a mark': utf16(TEXT, false),
    'lines that end with CR LF': Buffer.from(TEXT.replaceAll('\n', '\r\n')),
    'lines that end with CR alone': Buffer.from(`# a comment\r${TEXT.replaceAll('\n', '\r')}`),
    'no end of the last line': Buffer.from(TEXT.trimEnd()),
  }
  for (const [form, text] of Object.entries(forms)) assert.deepEqual(configOf({ text }), expected, form)
})

test('rejects invalid text', () => {
  for (const text of [
    Buffer.from(TEXT, 'latin1'),
    Buffer.concat([utf16(`\ufeff${TEXT}`, false), Buffer.from([0x00, 0xd8, 0x41, 0x00])]),
    Buffer.from([0x1f, 0x8b, 0x08, 0x00]),
  ])
    assert.deepEqual(errorsOf({ text }), ['flotilla.yaml: is not UTF-8 or UTF-16; save the file as UTF-8'])
})

test('rejects an environment variable that is not UTF-8', () => {
  const [error] = errorsOf({ env: { FLOTILLA_STORE__LABELS__HOST: 'Z\ufffdrich' } })
  assert.equal(error, 'FLOTILLA_STORE__LABELS__HOST: is not UTF-8; encode it as UTF-8, or set it in a file')
})

test('an empty file is a warning, or an error if settings are required', () => {
  const silence = 'flotilla.yaml: sets nothing: the file is empty or contains only comments'
  for (const text of ['', '\n\n', '# raft:\n#   tickMs: 5\n', 'raft:\n', '{}']) {
    assert.deepEqual(loadGood({ text }).warnings, [silence], JSON.stringify(text))
    assert.deepEqual(load({ text, needsSettings: true }), { ok: false, errors: [silence] }, JSON.stringify(text))
  }
  const others = loadGood({ text: '', flags: { 'raft.tickMs': '40' }, needsSettings: true })
  assert.deepEqual([others.config.raft.tickMs, others.warnings], [40, [silence]])
})

test('one mistake produces one error', () => {
  const fence = 'is a Markdown code fence; remove it'
  for (const before of ['\n', 'Put this into a file:\n'])
    assert.deepEqual(errorsOf({ text: `${before}\`\`\`yaml\n${TEXT}\`\`\`\n` }), [`flotilla.yaml:2:1: line 2 ${fence}`])
  assert.deepEqual(errorsOf({ text: TEXT.replace('  tickMs', '\ttickMs') }), [
    'flotilla.yaml:5:1: line 5 is not valid YAML: Tabs are not allowed as indentation',
  ])
  assert.deepEqual(errorsOf({ text: TEXT.replace('tickMs: 40', 'tickMs:\u00a040') }), [
    'flotilla.yaml:5:10: line 5 has a no-break space; replace it with a plain space',
  ])
  const label = 'Z\u00a0rich'
  assert.deepEqual(configOf({ text: `store: { labels: { host: ${label} } }` }).store.labels, { host: label })
})

test('suggests keys with the same prefix or from another section', () => {
  const meant = (text: string): string => /did you mean "(.*)"\?$/.exec(errorsOf({ text })[0] ?? '')?.[1] ?? 'nothing'
  assert.equal(meant('raft: { tickMillis: 50 }'), 'tickMs')
  assert.equal(meant('raft: { electionTimeout: 10 }'), 'electionTicks')
  assert.equal(meant('raft: { tick-ms: 50 }'), 'tickMs')
  assert.equal(meant('observability: { logLevel: debug }'), 'observability.log.level')
  assert.equal(meant('storeId: s1'), 'store.id')
  // The prefix is ambiguous.
  assert.equal(meant('raft: { maxMessages: 5 }'), 'nothing')
  const others = errorsOf({ env: { FLOTILLA_RAFT__TICK_MILLIS: '50' }, flags: { 'raft.tickMillis': '50' } })
  assert.deepEqual(others, [
    'FLOTILLA_RAFT__TICK_MILLIS: unknown setting raft.tickMillis; did you mean FLOTILLA_RAFT__TICK_MS?',
    '--set raft.tickMillis: unknown setting raft.tickMillis; did you mean raft.tickMs?',
  ])
})

test('rejects unexpanded shell syntax in paths from any source', () => {
  const why = 'without ~ or $NAME, which are not expanded (use ./~ for a directory of that name)'
  const text = `
store: { dir: ~/flotilla }
transport: { creds: $HOME/app.creds, tls: { caFile: ~ada/ca.pem } }
gateway: { tls: { certFile: '~/s1.crt', keyFile: /etc/s1.key } }
`
  assert.deepEqual(errorsOf({ text, env: { FLOTILLA_STORE__DIR: '~/a' }, flags: { 'store.dir': '~' } }), [
    `flotilla.yaml:2:15: store.dir on line 2 is "~/flotilla"; it must be a path ${why}`,
    `flotilla.yaml:3:21: transport.creds on line 3 is "$HOME/app.creds"; it must be a path ${why}`,
    `flotilla.yaml:3:53: transport.tls.caFile on line 3 is not valid; it must be a path ${why}`,
    `flotilla.yaml:4:29: gateway.tls.certFile on line 4 is "~/s1.crt"; it must be a path ${why}`,
    `FLOTILLA_STORE__DIR: store.dir is "~/a"; it must be a path ${why}`,
    `--set store.dir: store.dir is "~"; it must be a path ${why}`,
  ])
  assert.equal(configOf({ text: 'store: { dir: ./~/flotilla }' }).store.dir, './~/flotilla')
  assert.equal(configOf({ text: 'store: { dir: /srv/~backup }' }).store.dir, '/srv/~backup')
})
