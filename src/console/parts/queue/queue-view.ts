/** A queue on the Data page: its counts, its schedules, and its jobs with their errors. */
import { Loaded } from '../../app/loaded.ts'
import { mayWrite } from '../../app/rights.ts'
import { type Child, h } from '../../dom/node.ts'
import { type Action, act } from '../actions/action.ts'
import { removeAction, retryAction, switchAction } from '../actions/queue-actions.ts'
import { badge, button, card, choices, facts, keyNode, shown } from '../components.ts'
import { clockSecond, span } from '../format.ts'
import { documentBytes, visible } from '../kv/keys.ts'
import { CursorPages, type Host, type LinkQuery, type Listing, reload } from '../kv/listing.ts'
import { bestForm, marked, previewOf, valueNodes } from '../kv/value-text.ts'
import { type Column, table } from '../table.ts'
import { checkIdentity } from './job-identity.ts'

/** Each refresh reads the values of the page. */
const PAGE_ROWS = 25

/** A job is added within moments of its time. This also allows for a browser whose clock is ahead. */
const OVERDUE_MS = 10_000

const STATES = {
  waiting: { label: 'Waiting', tone: 'idle' },
  active: { label: 'Active', tone: 'busy' },
  delayed: { label: 'Delayed', tone: 'warn' },
  dead: { label: 'Dead', tone: 'bad' },
} as const

type State = keyof typeof STATES

const STATE_NAMES = Object.keys(STATES) as State[]

/** Times are Unix milliseconds, and `oldestAge` is in milliseconds. */
type Counts = Readonly<Record<State, number>> & { readonly oldestAge: number | null; readonly paused?: true }

interface Job {
  readonly id: string
  readonly state: State
  readonly value: string
  readonly encoding: string
  readonly attempts: number
  readonly lastError?: string
  readonly failedAt?: number
  readonly scheduledAt?: number
  readonly dueAt?: number
}

interface Schedule {
  readonly schedule: string
  readonly cron: string
  readonly timeZone: string
  readonly nextAt: number | null
  readonly value: string
  readonly encoding: string
}

interface JobPage {
  readonly jobs: readonly Job[]
  readonly next: string | null
}

interface SchedulePage {
  readonly schedules: readonly Schedule[]
  readonly next: string | null
}

export class QueueView implements Listing {
  readonly #host: Host
  readonly #queue: string
  readonly #counts: Loaded<Counts>
  readonly #schedules: CursorPages<SchedulePage>
  #state: State | undefined
  #jobs: CursorPages<JobPage>

  constructor(host: Host) {
    const { context, prefix, query } = host
    this.#host = host
    this.#queue = prefix.slice(0, -1)
    this.#state = STATE_NAMES.find((state) => state === query.get('state'))
    this.#counts = new Loaded(context, `counts ${prefix}`, () => this.#read('counts'))
    this.#schedules = this.#pagesOf('schedules', undefined, query.get('schedules'))
    this.#jobs = this.#pagesOf('jobs', this.#state, query.get('pages'))
  }

  get place(): LinkQuery {
    return { state: this.#state ?? '', pages: this.#jobs.trail, schedules: this.#schedules.trail }
  }

  async refresh(isAfterWrite = false): Promise<void> {
    await Promise.all([reload(this.#counts, isAfterWrite), this.#schedules.refresh(), this.#jobs.refresh(isAfterWrite)])
  }

  summary(): Child {
    const columns: readonly Column<Schedule>[] = [
      { name: 'Name', cell: ({ schedule }) => keyNode(schedule) },
      { name: 'Cron', cell: ({ cron }) => h('code.whole', visible(cron)) },
      { name: 'Time zone', cell: ({ timeZone }) => visible(timeZone) },
      { name: 'Next job', cell: ({ nextAt }) => this.#nextJob(nextAt) },
      { name: 'Value', cell: ({ value, encoding }) => h('code.job-value', previewOf(value, encoding)) },
    ]
    return [
      card(
        undefined,
        shown(this.#counts, (counts) => this.#figures(counts)),
      ),
      card(
        'Schedules',
        this.#schedules.render(({ schedules }) =>
          schedules.length === 0
            ? h('p.empty', 'No schedules.')
            : table(columns, schedules, { label: 'Schedules', key: ({ schedule }) => schedule }),
        ),
      ),
    ]
  }

  render(): Child {
    const filters = STATE_NAMES.map((value) => ({ value, label: STATES[value].label }))
    const columns: readonly Column<Job>[] = [
      { name: 'Id', cell: (job) => button(keyNode(job.id), () => this.#inspect(job), { class: 'job-id' }) },
      { name: 'State', cell: ({ state }) => badge(state, STATES[state].tone) },
      { name: 'Attempts', cell: ({ attempts }) => attempts, isNumber: true },
      { name: 'Due', cell: ({ dueAt }) => dueAt !== undefined && dueAt > 0 && this.#time(dueAt) },
      { name: 'Value', cell: ({ value, encoding }) => h('code.job-value', previewOf(value, encoding)) },
      ...(mayWrite(this.#host.context.access) ? [{ name: 'Actions', cell: (job: Job) => this.#buttons(job) }] : []),
    ]
    return [
      h(
        'div.row.titled',
        h('h2', 'Jobs'),
        choices<State | 'all'>('State', [{ value: 'all', label: 'All' }, ...filters], this.#state ?? 'all', (state) =>
          this.#filter(state === 'all' ? undefined : state),
        ),
      ),
      this.#jobs.render(({ jobs, next }) =>
        table(columns, jobs, {
          label: 'Jobs',
          // A restore can leave two jobs with one id.
          key: (job) => `${job.id} ${jobs.filter(({ id }) => id === job.id).indexOf(job)}`,
          detail: (job) => this.#error(job),
          empty: next === null ? 'No jobs.' : 'No jobs on this page.',
        }),
      ),
    ]
  }

  #nextJob(nextAt: number | null): Child {
    if (nextAt === null) return 'suspended'
    const reason = this.#counts.value?.paused ? 'the queue is paused' : 'waits for a worker'
    const isOverdue = this.#host.context.world.nowMs() - nextAt > OVERDUE_MS
    return [this.#time(nextAt), isOverdue && [' ', badge('overdue', 'warn'), ' ', h('span.muted', reason)]]
  }

  #figures(counts: Counts): Child {
    const { paused, oldestAge } = counts
    return [
      h(
        'div.row.titled',
        h('h2', 'Queue ', paused ? badge('paused', 'warn') : badge('running', 'good')),
        mayWrite(this.#host.context.access) &&
          button(paused ? 'Resume …' : 'Pause …', () =>
            this.#act(switchAction(this.#queue, paused ? 'resume' : 'pause')),
          ),
      ),
      facts(...STATE_NAMES.map((state) => [STATES[state].label, counts[state].toLocaleString('en-US')] as const), [
        'Oldest in line',
        oldestAge === null ? 'none' : span(oldestAge / 1000),
      ]),
    ]
  }

  #buttons(job: Job): Child {
    const { id, state } = job
    const check = () => checkIdentity(this.#host.context.client, this.#queue, job)
    return h(
      'span.job-actions',
      state === 'dead' &&
        button('Retry …', () => this.#act({ ...retryAction(this.#queue, id), check }), { key: 'retry' }),
      button('Remove …', () => this.#act({ ...removeAction(this.#queue, id), check }), { key: 'remove' }),
    )
  }

  #error({ lastError, failedAt }: Job): Child {
    if (lastError === undefined) return null
    return [
      failedAt === undefined ? 'Failed' : ['Failed ', this.#time(failedAt)],
      ': ',
      h('span.job-error', marked(lastError)),
    ]
  }

  #inspect(job: Job): void {
    const bytes = documentBytes(job.value, job.encoding)
    const content = [
      facts(
        ['Id', keyNode(job.id)],
        ['State', job.state],
        ['Attempts', job.attempts],
        ...(job.scheduledAt === undefined ? [] : [['Scheduled for', this.#time(job.scheduledAt)] as const]),
      ),
      job.lastError !== undefined && h('p', this.#error(job)),
      valueNodes(bytes, bestForm(bytes)),
    ]
    this.#host.context.dialogs.show({ title: 'Job', render: () => content })
  }

  #time(atMs: number): Child {
    return h('time.whole', clockSecond(atMs, this.#host.context.world.nowMs()))
  }

  #act(action: Action): void {
    act(this.#host.context, { ...action, done: () => this.#host.written() })
  }

  #filter(state: State | undefined): void {
    this.#state = state
    this.#jobs = this.#pagesOf('jobs', state, null)
    this.#host.moved()
    void this.#jobs.refresh()
  }

  #pagesOf<Page extends JobPage | SchedulePage>(route: string, state: State | undefined, trail: string | null) {
    const read = async (cursor?: string): Promise<Page> => {
      const page = await this.#read<Page>(route, { state, limit: PAGE_ROWS, cursor })
      const rows: readonly (Job | Schedule)[] = 'jobs' in page ? page.jobs : page.schedules
      return { ...page, valueChars: rows.reduce((sum, { value }) => sum + value.length, 0) }
    }
    return new CursorPages(this.#host, { name: `${route} ${state} ${this.#queue}`, read }, trail)
  }

  #read<Result>(route: string, fields: object = {}): Promise<Result> {
    const json = { queue: this.#queue, ...fields }
    return this.#host.context.client.json<Result>(`queues/${route}`, { method: 'POST', json, isRead: true })
  }
}
