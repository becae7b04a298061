/**
 * The application shell: navigation, the health indicator and rendering.
 *
 * With each token, it first asks for the token's rights, and then opens only the pages that the token may use. After a
 * 401 response it stops refreshing, because each rejected admin request is an event in the audit trail.
 */
import { Client, type Failure } from '../api/client.ts'
import { clusterHealth, type Health } from '../api/cluster.ts'
import type { Access, Status } from '../api/shapes.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { Painter } from '../dom/patch.ts'
import { keyNode, shown } from '../parts/components.ts'
import { clockSecond } from '../parts/format.ts'
import { visible } from '../parts/kv/keys.ts'
import type { World } from '../world.ts'
import { type ClusterState, clusterState } from './cluster-state.ts'
import { confineDoubleClicks, Dialogs } from './dialogs.ts'
import { Loaded } from './loaded.ts'
import type { Context, OpenPage, Page } from './page.ts'
import { Readings } from './readings.ts'
import { RefreshScheduler } from './refresh-scheduler.ts'
import { ResponseCache } from './response-cache.ts'
import { link, type Route, routeOf } from './route.ts'
import { Session } from './session.ts'
import { helpDialog, Shortcuts } from './shortcuts.ts'

const NAME = 'flotilla.theme'
const NEXT: Readonly<Record<Theme, Theme>> = { system: 'light', light: 'dark', dark: 'system' }

export interface Section {
  /** The first path segment of the view's links. */
  readonly view: string
  readonly name: string
  /** The key to press after `g`. */
  readonly shortcut?: string
  /** Omits the view from the navigation. */
  readonly isHidden?: boolean
  /** By default, a view requires the admin role. */
  readonly isForAllRoles?: boolean
  readonly open: OpenPage
  /** Opens the detail page if the link names an item. */
  readonly openItem?: OpenPage
}

const TOAST_MS = 3_000
const NO_ACCESS: Access = { name: null, role: 'read', prefixes: [], expiresAt: null }

/** What the shell has loaded with one token. */
interface Queries {
  readonly access: Loaded<Access>
  readonly status: Loaded<Status>
  /** Replaces the status for the other roles. */
  readonly health: Loaded<Health>
}

export class Frame {
  readonly #world: World
  readonly #sections: readonly Section[]
  readonly #painter: Painter
  readonly #context: Context
  readonly #session: Session
  readonly #dialogs: Dialogs
  #queries: Queries
  #responses = new ResponseCache()
  readonly #shortcuts: Shortcuts
  #refreshScheduler: RefreshScheduler | undefined
  #page: Page | undefined
  #view = ''
  #shownHash = ''
  #isMenuOpen = false
  #toast: string | undefined
  #cancelToast: (() => void) | undefined
  #willDraw = false

  constructor(root: Element, world: World, sections: readonly Section[]) {
    this.#world = world
    this.#sections = sections
    const redraw = (): void => this.redraw()
    this.#painter = new Painter(root, redraw)
    this.#dialogs = new Dialogs(redraw)
    this.#session = new Session(world, this.#dialogs, {
      changed: () => {
        // Discard cached responses, which the new token may not be allowed to see.
        this.#responses = new ResponseCache()
        this.#queries = this.#newQueries()
        this.#begin()
      },
      refused: () => this.#refreshScheduler?.stop(),
    })
    const client = new Client(this.#session, () => this.#report.doubt())
    const responses = (): ResponseCache => this.#responses
    const queries = (): Queries => this.#queries
    this.#context = {
      client,
      world,
      dialogs: this.#dialogs,
      readings: new Readings(),
      get responses() {
        return responses()
      },
      get access() {
        return queries().access.value ?? NO_ACCESS
      },
      get status() {
        return queries().status
      },
      endpoint: new URL('.', location.href).href.slice(0, -1),
      redraw,
      refreshSoon: () => this.#refreshScheduler?.refreshSoon(),
      refreshNow: () => {
        // A running refresh may be waiting for a slow store.
        if (this.#refreshScheduler?.isRefreshing === true) void this.#page?.refresh()
        this.#refreshScheduler?.refreshNow()
      },
      navigate: (target) => {
        location.hash = target
      },
      rename: (target) => {
        this.#shownHash = target
        history.replaceState(null, '', target)
      },
      advance: (target) => {
        this.#shownHash = target
        if (target !== location.hash) history.pushState(null, '', target)
      },
      showToast: (text) => this.#showToast(text),
    }
    this.#queries = this.#newQueries()
    this.#shortcuts = new Shortcuts({
      goTo: new Map(
        sections.flatMap(({ shortcut, view }) =>
          shortcut === undefined ? [] : [[shortcut, () => this.#context.navigate(link(view))] as const],
        ),
      ),
      keys: new Map([
        ['?', () => this.#dialogs.show(helpDialog(this.#allowedSections))],
        ['t', () => this.#showToast(`Colours: ${nextTheme(world)}`)],
        ['r', () => this.#refreshScheduler?.refreshNow()],
      ]),
      nowMs: () => world.nowMs(),
      areOff: () => !this.#dialogs.isEmpty,
    })
  }

  start(): void {
    applyTheme(chosenTheme(this.#world))
    // Each page scrolls to its own selection, once that has loaded.
    history.scrollRestoration = 'manual'
    addEventListener('hashchange', () => this.#follow())
    document.addEventListener('keydown', (event) => this.#shortcuts.take(event))
    addEventListener('beforeunload', (event) => this.#dialogs.isHeld && event.preventDefault())
    confineDoubleClicks()
    this.#begin()
  }

  redraw(): void {
    if (this.#willDraw) return
    this.#willDraw = true
    this.#world.beforePaint(() => {
      this.#willDraw = false
      this.#painter.draw(this.#render())
    })
  }

  #newQueries(): Queries {
    const context = this.#context
    return {
      access: new Loaded(context, 'access', () => context.client.json<Access>('access')),
      status: new Loaded(context, 'status', () => context.client.json<Status>('admin/status')),
      health: new Loaded(context, 'health', () => clusterHealth(context.client)),
    }
  }

  get #isAdmin(): boolean {
    return this.#context.access.role === 'admin'
  }

  get #allowedSections(): readonly Section[] {
    return this.#sections.filter(({ isForAllRoles }) => this.#isAdmin || isForAllRoles)
  }

  /** The query behind the health indicator. */
  get #report(): Loaded<Status> | Loaded<Health> {
    return this.#isAdmin ? this.#queries.status : this.#queries.health
  }

  /** Reopens the page and restarts refreshing with the current token. */
  #begin(): void {
    this.#refreshScheduler?.stop()
    if (this.#page?.mayClose?.() !== false) this.#open()
    this.#refreshScheduler = new RefreshScheduler(
      this.#context.client,
      this.#world,
      () => this.#refresh(),
      (hasBroken) => {
        if (hasBroken) this.#report.doubt()
        this.redraw()
      },
    )
  }

  async #refresh(): Promise<boolean> {
    if (this.#session.isRefused) return false
    const { access } = this.#queries
    if (access.value === undefined) await access.load()
    if (access.value === undefined || access !== this.#queries.access) return false
    if (this.#page === undefined) this.#open()
    if (this.#isAdmin) this.#refreshScheduler?.followEvents()
    await Promise.all([this.#page?.refresh(), this.#report.load()])
    this.redraw()
    return (this.#queries.status.value?.operators.running ?? 0) > 0
  }

  #follow(): void {
    if (location.hash === this.#shownHash) return
    if (this.#page?.mayClose?.() === false) {
      history.pushState(null, '', this.#shownHash)
      return
    }
    this.#dialogs.closeAll()
    this.#open()
    void this.#refresh()
  }

  #open(): void {
    this.#page?.close?.()
    this.#page = undefined
    this.#isMenuOpen = false
    this.#shownHash = location.hash
    this.redraw()
    if (this.#queries.access.value === undefined || this.#session.isRefused) return
    const landing = landingOf(routeOf(location.hash), this.#context.access)
    if (landing !== undefined) this.#context.rename(landing)
    const route = routeOf(location.hash)
    const section = this.#sections.find(({ view }) => view === route.view)
    this.#view = section?.view ?? 'nowhere'
    if (section === undefined) this.#page = notFoundPage()
    else if (!this.#allowedSections.includes(section)) this.#page = forbiddenPage(section)
    else if (route.item !== '' && section.openItem !== undefined) this.#page = section.openItem(this.#context, route)
    else this.#page = section.open(this.#context, route)
    document.title = `${visible(this.#page.title)} · Flotilla`
    scrollTo(0, 0)
  }

  #forgetToken(): void {
    if (this.#page?.mayClose?.() === false) return
    this.#page?.close?.()
    this.#page = undefined
    this.#session.forget()
  }

  #showToast(text: string): void {
    this.#toast = visible(text)
    this.#cancelToast?.()
    this.#cancelToast = this.#world.after(TOAST_MS, () => {
      this.#toast = undefined
      this.redraw()
    })
    this.redraw()
  }

  #render(): VirtualNode[] {
    const content = this.#session.isRefused
      ? h('p.empty', 'Enter an access token to use the console.')
      : (this.#page?.render() ?? shown(this.#queries.access, () => null))
    // This covers the pages that are paused or do not refresh.
    const className = this.#report.isUnconfirmed ? 'outdated' : undefined
    return [
      h('a.skip', { href: '#content', onclick: (event: Event) => this.#skip(event) }, 'Skip to content'),
      h('div.frame', this.#side(), h('main', { id: 'content', tabindex: '-1', class: className }, content)),
      h('div', { key: 'dialogs' }, this.#dialogs.render()),
      h('output.toast', { key: 'toast', class: this.#toast === undefined ? 'hidden' : '' }, this.#toast ?? ''),
    ]
  }

  /** Focus directly, because the router would treat the fragment as a view. */
  #skip(event: Event): void {
    event.preventDefault()
    document.getElementById('content')?.focus()
  }

  #side(): VirtualNode {
    return h(
      'aside',
      { class: this.#isMenuOpen ? 'open' : '' },
      h(
        'div.brand',
        h('a', { href: link(''), 'aria-label': 'Flotilla, overview' }, logo(), h('b', 'Flotilla')),
        h(
          'button.quiet.menu',
          {
            type: 'button',
            'aria-expanded': String(this.#isMenuOpen),
            'aria-controls': 'views',
            onclick: () => {
              this.#isMenuOpen = !this.#isMenuOpen
            },
          },
          'Menu',
        ),
      ),
      h(
        'nav',
        { id: 'views', 'aria-label': 'Views' },
        (this.#page === undefined ? [] : this.#allowedSections)
          .filter(({ isHidden }) => isHidden !== true)
          .map(({ view, name, shortcut }) =>
            h(
              'a',
              {
                href: link(view),
                'aria-current': view === this.#view ? 'page' : undefined,
                'aria-keyshortcuts': `g ${shortcut}`,
              },
              name,
            ),
          ),
      ),
      h('div.corner', this.#health(), rightsOf(this.#context.access, this.#world.nowMs()), this.#corner()),
    )
  }

  #health(): Child {
    const { value, ageSeconds } = this.#report
    const failure = this.#queries.access.failure ?? this.#report.failure
    const [state, text] = this.#session.isRefused ? ['idle', 'Token required'] : healthState(value, failure, ageSeconds)
    return h(
      'a.health',
      { href: link(''), title: failure?.message ?? value?.health ?? '' },
      h('span.dot', { class: state }),
      text,
      h(
        'span.muted',
        { title: 'Updates are driven by cluster events, or by polling' },
        this.#refreshScheduler?.state === 'live' ? 'live' : 'polling',
      ),
    )
  }

  #corner(): Child {
    const theme = chosenTheme(this.#world)
    return h(
      'div.tools',
      h(
        'button.quiet',
        {
          type: 'button',
          title: 'Switch between the light, dark and system theme (t)',
          onclick: () => nextTheme(this.#world),
        },
        `Colours: ${theme}`,
      ),
      h(
        'button.quiet',
        { type: 'button', onclick: () => this.#dialogs.show(helpDialog(this.#allowedSections)) },
        'Shortcuts',
      ),
      this.#session.isRefused &&
        h('button', { type: 'button', onclick: () => this.#session.promptForToken() }, 'Enter token'),
      this.#session.token !== undefined &&
        h('button.quiet', { type: 'button', onclick: () => this.#forgetToken() }, 'Forget token'),
    )
  }
}

function logo(): VirtualNode {
  return h(
    'svg',
    { viewBox: '0 0 32 32', width: 26, height: 26, 'aria-hidden': 'true' },
    h('path', { d: 'M15 4 L15 19 L5 19 Z', fill: 'var(--accent)' }),
    h('path', { d: 'M17 8 L17 19 L26 19 Z', fill: 'var(--accent)', opacity: '.55' }),
    h('path', { d: 'M4 22 L28 22 L24 27 L8 27 Z', fill: 'currentColor' }),
  )
}

/** An authorisation error says nothing about the health of the cluster. `ageSeconds` is set if the report is stale. */
function healthState(report?: Health | Status, failure?: Failure, ageSeconds?: number): ClusterState {
  if (failure !== undefined) return failure.status === 403 ? ['idle', 'Access denied'] : ['bad', 'Unreachable']
  return report === undefined ? ['idle', 'Loading …'] : clusterState(report, ageSeconds)
}

/** Returns the link to open instead of a starting point that the token may not use. */
function landingOf({ view, query }: Route, { role, prefixes: [prefix] }: Access): string | undefined {
  const isOverviewForbidden = view === '' && role !== 'admin'
  const isAllKeysForbidden = view === 'data' && query.size === 0 && prefix !== undefined
  return isOverviewForbidden || isAllKeysForbidden ? link('data', '', { prefix }) : undefined
}

function rightsOf({ name, role, prefixes, expiresAt }: Access, nowMs: number): Child {
  if (name === null) return null
  return h(
    'section.rights',
    { 'aria-label': 'Token' },
    h('p.muted', 'Token ', h('b', visible(name)), `, role ${role}`, prefixes.length > 0 && ', for these prefixes:'),
    prefixes.map((prefix) => h('a', { href: link('data', '', { prefix }) }, keyNode(prefix))),
    expiresAt && h('p.muted', `Expires ${clockSecond(expiresAt, nowMs)}`),
  )
}

function forbiddenPage({ name }: Section): Page {
  return {
    title: name,
    render: () =>
      h('p.empty', `${name} requires a token with the role admin. `, h('a', { href: link('data') }, 'Go to Data')),
    refresh: () => Promise.resolve(),
  }
}

function notFoundPage(): Page {
  return {
    title: 'Not found',
    render: () =>
      h(
        'p.empty',
        'This page does not exist. ',
        h('a', { href: link('') }, 'Go to the overview'),
        ' or choose a view from the menu.',
      ),
    refresh: () => Promise.resolve(),
  }
}

type Theme = 'system' | 'light' | 'dark'

/** The light or dark theme, which follows the system unless the user chooses one. */
function chosenTheme(world: World): Theme {
  const text = world.memory.getItem(NAME)
  return text === 'light' || text === 'dark' ? text : 'system'
}

function applyTheme(theme: Theme): void {
  if (theme === 'system') delete document.documentElement.dataset.theme
  else document.documentElement.dataset.theme = theme
}

function nextTheme(world: World): Theme {
  const theme = NEXT[chosenTheme(world)]
  if (theme === 'system') world.memory.removeItem(NAME)
  else world.memory.setItem(NAME, theme)
  applyTheme(theme)
  return theme
}
