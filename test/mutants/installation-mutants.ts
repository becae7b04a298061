/** Mutants of the rules for a package that is replaced under a running store. */
import type { Mutant } from './mutant.ts'

export const INSTALLATION_MUTANTS: readonly Mutant[] = [
  {
    id: 'run the task of another build',
    area: 'installation',
    file: 'src/storage/raft-snapshots/worker.ts',
    before: '  refuseOtherBuild(build)\n',
    after: '',
    breaks: 'a task runs only in the build that created it',
  },
  {
    id: 'accept a task of another build',
    area: 'installation',
    file: 'src/installation/installed-build.ts',
    before: 'if (sender !== BUILD_ID)',
    after: 'if (sender === undefined)',
    breaks: 'a task runs only in the build that created it',
  },
  {
    id: 'repeat a snapshot task that has begun',
    area: 'installation',
    file: 'src/storage/raft-snapshots/worker-tasks.ts',
    before: 'if (first.hasBegun?.() === true) throw error',
    after: '',
    breaks: 'a task that may have used the database is never repeated',
  },
  {
    id: 'keep the link of an abandoned snapshot task',
    area: 'installation',
    file: 'src/storage/raft-snapshots/worker-tasks.ts',
    before: 'first.end?.()',
    after: '',
    breaks: 'a task that was repeated on the main thread cannot also run in a worker',
  },
  {
    id: 'wait for a task that has ended to suspend its handle',
    area: 'installation',
    file: 'src/storage/engines/level/worker-link.ts',
    before: 'if (this.#isClosed) return Promise.resolve()',
    after: '',
    breaks: 'a reopening of the engine ends',
  },
  {
    id: 'let a worker open a database that it does not share',
    area: 'installation',
    file: 'src/storage/engines/level/level-kv-store.ts',
    before: 'errorIfExists: options.link !== undefined',
    after: 'errorIfExists: false',
    breaks: 'only one instance of LevelDB opens the files of a database',
  },
]
