/**
 * Repository rules that Biome, tsc and knip cannot check: layering, purity of the core and consistency of the
 * documents. Each rule is first run on a repository that violates it, to prove that it can fail.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { SETTINGS } from '../src/config/settings.ts'
import { DECODERS, missingDecoders, vanishedDecoders } from './fuzz/table.ts'
import { blankText } from './support/blank-text.ts'
import { brokenLinks, manifestTargets, registeredCommands, unnamedInDocuments } from './support/document-rules.ts'
import { ROOT } from './support/places.ts'
import { type Repository, readRepository, repositoryOf } from './support/repository.ts'
import { storeFolders } from './tidy/cycle-rules.ts'
import { forbiddenArrows, foreignPackages, heavyCommandLine, pastTheIndex } from './tidy/import-rules.ts'
import { storageFolders } from './tidy/storage-rules.ts'
import { droppedProperties, foreignHelpers, unmirroredTests } from './tidy/test-rules.ts'
import { forbiddenTexts, forbiddenWords, staleExceptions } from './tidy/text-rules.ts'

type Rule = (repository: Repository) => string[]

interface House {
  readonly rule: Rule
  readonly says: string
  /** Minimal repositories that each violate the rule. */
  readonly broken: readonly Readonly<Record<string, string>>[]
  /** Similar repositories that do not. */
  readonly fine?: Readonly<Record<string, string>>
}

const NPM_COMMANDS = ['npm ci', 'npm start', 'npm test', 'npm run check', 'npm run bench', 'npm run format']
const namesRule: Rule = (repository) =>
  unnamedInDocuments(repository, {
    npmCommands: NPM_COMMANDS,
    commands: registeredCommands(repository),
    settings: [...SETTINGS.keys()],
  })

const EVERY_SETTING = [...SETTINGS.keys()].map((name) => `\`${name}\``).join(' ')

const KV = 'src/machine/kv.ts'

const HOUSE: readonly House[] = [
  {
    rule: forbiddenArrows,
    says: 'imports follow the import table',
    broken: [
      { 'src/raft/a.ts': "import { LIMITS } from '../storage/index.ts'\n" },
      { 'src/raft/a.ts': "import type { Shard } from '../../shard-map/index.ts'\n" },
      { 'src/storage/a.ts': "import { RaftNode } from '../raft/index.ts'\n" },
      { 'src/gateway/a.ts': "import {\n  one,\n  two,\n} from '../store/index.ts'\n" },
      { 'src/store/a.ts': "export { x } from '../gateway/index.ts'\n" },
      { 'src/base/a.ts': "const x = await import('../node/index.ts')\n" },
      { 'src/node/a.ts': "import { run } from '../../bench/index.ts'\n" },
      { 'src/novel/a.ts': "import { LIMITS } from '../base/index.ts'\n" },
    ],
    fine: {
      'src/storage/a.ts': "import type { Entry } from '../raft/index.ts'\n// import { x } from '../gateway/index.ts'\n",
      'src/node/a.ts': "import { x } from '../gateway/index.ts'\nimport { y } from './b.ts'\n",
      'test/a.ts': "import { x } from '../src/raft/quorum.ts'\n",
    },
  },
  {
    rule: forbiddenArrows,
    says: 'only composition roots import a feature, and its files follow the rule of their role',
    broken: [
      { 'src/store/a.ts': "import type { X } from '../features/one/index.ts'\n" },
      { 'tools/a.ts': "import { x } from '../src/features/one/index.ts'\n" },
      { 'src/features/one/store.ts': "import { x } from '../two/index.ts'\n" },
      { 'src/features/one/store.ts': "import { x } from '../../router/index.ts'\n" },
      { 'src/features/one/store/a.ts': "import { x } from '../../../transport/index.ts'\n" },
      { 'src/features/one/store.ts': "import { x } from './driver.ts'\n" },
      { 'src/features/one/store.ts': "import { x } from './index.ts'\n" },
      { 'src/features/one/messages.ts': "import type { X } from './store/a.ts'\n" },
      { 'src/features/one/driver.ts': "import { x } from '../../storage/index.ts'\n" },
      { 'src/features/one/router.ts': "import { x } from '../../store/index.ts'\n" },
      { 'src/features/one/routes.ts': "import { x } from './router.ts'\n" },
      { 'src/features/one/job.ts': "import { x } from '../../store/index.ts'\n" },
      { 'src/features/one/index.ts': "export { x } from '../../store/index.ts'\n" },
      { 'src/features/one/helpers.ts': '' },
      { 'src/features/loose.ts': '' },
    ],
    fine: {
      'src/node/a.ts': "import { x } from '../features/one/index.ts'\n",
      'src/features/one/index.ts': "export { x } from './store/a.ts'\nexport { y } from './routes.ts'\n",
      'src/features/one/messages.ts': "import { x } from '../../protocol/index.ts'\n",
      'src/features/one/store/a.ts':
        "import { x } from '../../../store/index.ts'\nimport { y } from '../messages.ts'\nimport { z } from './b.ts'\n",
      'src/features/one/driver.ts': "import { x } from '../../placement/index.ts'\nimport { y } from './store/a.ts'\n",
      'src/features/one/routes.ts':
        "import { x } from '../../gateway/index.ts'\nimport type { Y } from './router.ts'\n",
    },
  },
  {
    rule: pastTheIndex,
    says: 'other folders are imported through their index',
    broken: [
      { 'src/raft/a.ts': "import { assert } from '../base/assert.ts'\n" },
      { 'src/node/a.ts': "import { x } from '../features/one/store.ts'\n" },
      { 'src/node/a.ts': "import { x } from '../config/print.ts'\n" },
    ],
    fine: { 'src/raft/a.ts': "import { assert } from '../base/index.ts'\nimport { b } from './inner/b.ts'\n" },
  },
  {
    rule: storeFolders,
    says: 'each folder of the store imports only those before it',
    broken: [
      { 'src/store/turn/a.ts': "import type { B } from '../maintenance/b.ts'\n" },
      { 'src/store/replica/a.ts': "import type { Store } from '../store.ts'\n" },
    ],
    fine: { 'src/store/maintenance/a.ts': "import { b } from '../turn/b.ts'\nimport { c } from './c.ts'\n" },
  },
  {
    rule: heavyCommandLine,
    says: 'the command line loads a store only where a command needs one',
    broken: [
      { 'tools/program.ts': "import { x } from '../src/node/index.ts'\n" },
      {
        'tools/program.ts': "import { a } from './commands/a.ts'\n",
        'tools/commands/a.ts': "import { type X, x } from '../../src/router/index.ts'\n",
      },
    ],
    fine: {
      'tools/program.ts': "import { a } from './commands/a.ts'\nimport { b } from '../src/base/index.ts'\n",
      'tools/commands/a.ts':
        "import type { X } from '../../src/node/index.ts'\nconst x = await import('../../src/node/index.ts')\n",
    },
  },
  {
    rule: storageFolders,
    says: 'each folder of the storage imports only those before it',
    broken: [
      { 'src/storage/engines/level/a.ts': "import type { B } from '../../space/b.ts'\n" },
      { 'src/storage/kv-store.ts': "import { b } from './files/index.ts'\n" },
      { 'src/storage/data-store/a.ts': "import { b } from '../index.ts'\n" },
      { 'src/storage/novel/a.ts': '' },
    ],
    fine: {
      'src/storage/space/a.ts': "import { b } from '../engines/level/b.ts'\nimport { c } from '../layout.ts'\n",
      'src/storage/index.ts': "export { a } from './data-store/a.ts'\n",
    },
  },
  {
    rule: droppedProperties,
    says: 'every property test is awaited',
    broken: [{ 'test/a.test.ts': "test('a', () => {\n  fc.assert(property)\n})" }],
    fine: { 'test/a.test.ts': "test('a', async () => {\n  await fc.assert(property)\n})" },
  },
  {
    rule: unmirroredTests,
    says: 'the folders of the tests mirror those of the source',
    broken: [
      { 'test/one/two/a.slow.test.ts': '', 'src/one/a.ts': '' },
      { 'test/one/a.test.ts': '', 'tools/one/a.ts': '' },
    ],
    fine: {
      'src/one/two/a.ts': '',
      'test/one/a.test.ts': '',
      'test/one/harness/a.ts': '',
      'tools/one/a.ts': '',
      'test/tools/one/a.test.ts': '',
      'test/process/a.test.ts': '',
    },
  },
  {
    rule: foreignHelpers,
    says: 'a test imports helpers only from test/support and its own top-level folder',
    broken: [
      { 'test/one/a.test.ts': "import { b } from '../two/b.ts'\n" },
      { 'test/support/a.ts': "import type { B } from '../two/b.ts'\n" },
    ],
    fine: { 'test/one/two/a.test.ts': "import { b } from '../b.ts'\nimport { c } from '../../support/c.ts'\n" },
  },
  {
    rule: foreignPackages,
    says: 'each npm package has its owning folders',
    broken: [
      { 'src/store/a.ts': "import { connect } from 'nats'\n" },
      { 'src/features/one/store.ts': "import { z } from 'zod'\n" },
      { 'src/base/a.ts': "import pad from 'left-pad'\n" },
      { 'src/store/a.ts': "import type { Hono } from 'hono/tiny'\n" },
    ],
    fine: {
      'src/features/one/routes.ts': "import { z } from 'zod'\n",
      'src/transport/a.ts': "import { connect } from 'nats'\n",
      'test/a.ts': "import * as fc from 'fast-check'\n",
    },
  },
  {
    rule: forbiddenWords,
    says: 'code says nothing that its folder must not say',
    broken: [
      { [KV]: 'const x = Date.now()\n' },
      { [KV]: 'const x = Math.random()\n' },
      { [KV]: 'async function x() {}\n' },
      { 'src/store/a.ts': 'const id = randomUUID()\n' },
      { 'src/store/a.ts': 'const now = performance.now()\n' },
      { 'src/store/a.ts': 'const isBytes = value instanceof Uint8Array\n' },
      { 'src/a.ts': 'class X {\n  private hidden = 1\n}\n' },
      { 'test/a.test.ts': 'it(name, { skip: true }, run)\n' },
      // biome-ignore lint/suspicious/noTemplateCurlyInString: it is the source of a template
      { [KV]: 'const x = `${Date.now()}`\n' },
    ],
    fine: {
      [KV]: "// Date.now() and await\nconst x = 'async' /* Math.random() */\nconst y = `console`\nconst z = /Date/.test(x)\n",
      'src/system/adapters.ts': 'const now = Date.now()\n',
    },
  },
  {
    rule: staleExceptions,
    says: 'every exception from a rule is needed',
    broken: [{ 'src/system/adapters.ts': '' }],
  },
  {
    rule: forbiddenTexts,
    says: 'no leftovers and no machine paths anywhere',
    broken: [{ 'src/a.ts': '// TODO later\n' }, { 'README.md': 'cd /home/somebody/flotilla\n' }],
    fine: { 'README.md': 'see ./data and /tmp\n' },
  },
  {
    rule: manifestTargets,
    says: 'the manifest names files that exist',
    broken: [
      { 'package.json': '{"exports": {".": {"default": "./dist/src/index.js"}}}' },
      { 'package.json': '{"bin": {"flotilla": "dist/tools/flotilla.js"}}' },
      { 'package.json': '{"scripts": {"test": "node tools/run.mjs"}}' },
    ],
    fine: { 'package.json': '{"exports": {".": "./dist/src/index.js", "./p": "./package.json"}}', 'src/index.ts': '' },
  },
  {
    rule: brokenLinks,
    says: 'documents point to files and headings that exist',
    broken: [
      { 'README.md': '[x](LICENSE.md)' },
      { 'README.md': '[x](#words)' },
      { 'README.md': '[x](docs/a.md#words)', 'docs/a.md': '# Word\n' },
      { 'docs/a.md': 'see `src/raft/gone.ts`' },
    ],
    fine: {
      'README.md': '# A word: two\n[x](docs/a.md#b) [y](https://example.org#c) [z](#a-word-two)',
      'docs/a.md': '[x](../README.md)\n## `b`\n',
    },
  },
  {
    rule: namesRule,
    says: 'the documents name every command and every setting',
    broken: [
      { 'docs/reference/configuration.md': EVERY_SETTING },
      { 'README.md': NPM_COMMANDS.join(' ') },
      {
        'README.md': NPM_COMMANDS.join(' '),
        'docs/reference/configuration.md': EVERY_SETTING,
        'docs/reference/cli.md': '## flotilla sink\n',
        'tools/a.ts': "program.command('scuttle')",
      },
    ],
    fine: {
      'README.md': NPM_COMMANDS.join(' '),
      'docs/reference/configuration.md': EVERY_SETTING,
      'docs/reference/cli.md': '## flotilla ship scuttle\n',
      'tools/a.ts': "program.command('scuttle')",
    },
  },
]

const repository = readRepository(ROOT)

describe('the house rules can fail', () => {
  for (const { rule, says, broken, fine } of HOUSE) {
    it(says, () => {
      for (const texts of broken)
        assert.notDeepEqual(rule(repositoryOf(texts)), [], `nothing said of ${JSON.stringify(texts)}`)
      if (fine !== undefined) assert.deepEqual(rule(repositoryOf(fine)), [])
    })
  }

  it('run on a non-empty repository', () => {
    assert.ok(repository.sources.length > 300, `${repository.sources.length} sources`)
    for (const name of ['src/raft/core.ts', 'shard-map/key.ts', 'README.md', 'package.json']) {
      assert.ok(repository.texts.has(name), name)
    }
  })

  it('distinguish code from comments, strings, templates and regular expressions', () => {
    // biome-ignore lint/suspicious/noTemplateCurlyInString: it is the source of a template
    const source = "a /* b */ 'c' `d ${e + `f${g}`} h` / i // j\nk = /l'/ + \"m\"\n"
    assert.equal(blankText(source).code.replaceAll(/\s+/g, ' '), 'a e + g / i k = + ')
    assert.match(blankText(source).withStrings, /a {9}'c'.*\nk = {6}\+ "m"\n/)
  })
})

describe('the house rules hold', () => {
  for (const { rule, says } of HOUSE) {
    it(says, () => {
      const problems = rule(repository)
      assert.equal(problems.length, 0, `${problems.length} problems:\n  ${problems.join('\n  ')}`)
    })
  }
})

it('the fuzzing table lists exactly the existing decoders', () => {
  assert.deepEqual(missingDecoders(repository, DECODERS), [])
  assert.deepEqual(vanishedDecoders(repository, DECODERS), [])
  const names = DECODERS.map(({ name }) => name)
  assert.equal(new Set(names).size, names.length)
})

it('a decoder that is missing from the fuzzing table is named', () => {
  const broken = repositoryOf({ 'src/protocol/new-codec.ts': 'export function decodeNovelty(bytes: Uint8Array) {}\n' })
  assert.deepEqual(missingDecoders(broken, DECODERS), ['src/protocol/new-codec.ts#decodeNovelty'])
  assert(vanishedDecoders(broken, DECODERS).length > 40)
})
