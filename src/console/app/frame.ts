/** The application shell: navigation, the health indicator, keyboard shortcuts and rendering. */
import { Client, type Failure } from '../api/client.ts'
import type { Status } from '../api/shapes.ts'
import { type Child, h, type VirtualNode } from '../dom/node.ts'
import { Painter } from '../dom/patch.ts'
import { span } from '../parts/format.ts'
import type { World } from '../world.ts'
import { clusterState } from './cluster-state.ts'
import { type Dialog, Dialogs } from './dialogs.ts'
import { Loaded } from './loaded.ts'
import type { Context, OpenPage, Page } from './page.ts'
import { Readings } from './readings.ts'
import { RefreshScheduler } from './refresh-scheduler.ts'
import { ResponseCache } from './response-cache.ts'
import { link, routeOf } from './route.ts'
import { Session } from './session.ts'

const NAME = 'flotilla.theme'
const NEXT: Readonly<Record<Theme, Theme>> = { system: 'light', light: 'dark', dark: 'system' }

const OTHERS: readonly (readonly [string, string])[] = [
  ['/', 'Focus the filter or search field'],
  ['r', 'Refresh'],
  ['t', 'Switch the theme'],
  ['?', 'Show this list'],
  ['Esc', 'Close a dialog'],
]

export interface Section {
  /** The first path segment of the view's links. */
  readonly view: string
  readonly name: string
  /** The key to press after `g`. */
  readonly shortcut?: string
  /** Omits the view from the navigation. */
  readonly isHidden?: boolean
  readonly open: OpenPage
  /** Opens the detail page if the link names an item. */
  readonly openItem?: OpenPage
}

const TOAST_MS = 3_000

export class Frame {
  readonly #world: World
  readonly #sections: readonly Section[]
  readonly #painter: Painter
  readonly #context: Context
  readonly #session: Session
  readonly #dialogs: Dialogs
  #status: Loaded<Status>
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
    this.#session = new Session(world, this.#dialogs, () => {
      // Discard cached responses, which the new token may not be allowed to see.
      this.#responses = new ResponseCache()
      this.#status = this.#newStatus()
      this.#begin()
    })
    const client = new Client(this.#session)
    const responses = (): ResponseCache => this.#responses
    this.#context = {
      client,
      world,
      dialogs: this.#dialogs,
      readings: new Readings(),
      get responses() {
        return responses()
      },
      endpoint: new URL('.', location.href).href.slice(0, -1),
      redraw,
      navigate: (target) => {
        location.hash = target
      },
      rename: (target) => {
        this.#shownHash = target
        history.replaceState(null, '', target)
      },
      showToast: (text) => this.#showToast(text),
    }
    this.#status = this.#newStatus()
    this.#shortcuts = new Shortcuts({
      goTo: new Map(
        sections.flatMap(({ shortcut, view }) =>
          shortcut === undefined ? [] : [[shortcut, () => this.#context.navigate(link(view))] as const],
        ),
      ),
      keys: new Map([
        ['?', () => this.#dialogs.show(helpDialog(sections))],
        ['t', () => this.#showToast(`Colours: ${nextTheme(world)}`)],
        ['r', () => this.#refreshScheduler?.refreshWithin(0)],
      ]),
      areOff: () => !this.#dialogs.isEmpty,
    })
  }

  start(): void {
    applyTheme(chosenTheme(this.#world))
    addEventListener('hashchange', () => this.#follow())
    document.addEventListener('keydown', (event) => this.#shortcuts.take(event))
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

  #newStatus(): Loaded<Status> {
    return new Loaded(this.#context, 'status', () => this.#context.client.json<Status>('admin/status'))
  }

  /** Reopens the page and restarts refreshing with the current token. */
  #begin(): void {
    this.#refreshScheduler?.stop()
    if (this.#page?.mayClose?.() !== false) this.#open()
    this.#refreshScheduler = new RefreshScheduler(
      this.#context.client,
      this.#world,
      () => this.#refresh(),
      () => this.redraw(),
    )
  }

  async #refresh(): Promise<boolean> {
    await Promise.all([this.#page?.refresh(), this.#status.load()])
    this.redraw()
    return (this.#status.value?.operators.running ?? 0) > 0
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
    this.#isMenuOpen = false
    this.#shownHash = location.hash
    const route = routeOf(location.hash)
    const section = this.#sections.find(({ view }) => view === route.view)
    this.#view = section?.view ?? 'nowhere'
    if (section === undefined) this.#page = notFoundPage()
    else if (route.item !== '' && section.openItem !== undefined) this.#page = section.openItem(this.#context, route)
    else this.#page = section.open(this.#context, route)
    document.title = `${this.#page.title} · Flotilla`
    scrollTo(0, 0)
    this.redraw()
  }

  #showToast(text: string): void {
    this.#toast = text
    this.#cancelToast?.()
    this.#cancelToast = this.#world.after(TOAST_MS, () => {
      this.#toast = undefined
      this.redraw()
    })
    this.redraw()
  }

  #render(): VirtualNode[] {
    const content =
      this.#status.failure?.status === 401
        ? h('p.empty', 'Enter an access token to use the console.')
        : this.#page?.render()
    return [
      h('a.skip', { href: '#content', onclick: (event: Event) => this.#skip(event) }, 'Skip to content'),
      h('div.frame', this.#side(), h('main', { id: 'content', tabindex: '-1' }, content)),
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
        this.#sections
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
      h('div.corner', this.#health(), this.#corner()),
    )
  }

  #health(): Child {
    const { value, failure, ageSeconds } = this.#status
    const [state, text] = failure !== undefined ? failureText(failure) : stateText(value, ageSeconds)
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
      h('button.quiet', { type: 'button', onclick: () => this.#dialogs.show(helpDialog(this.#sections)) }, 'Shortcuts'),
      this.#status.failure?.status === 401 &&
        h('button', { type: 'button', onclick: () => this.#session.promptForToken() }, 'Enter token'),
      this.#session.token !== undefined &&
        h('button.quiet', { type: 'button', onclick: () => this.#session.forget() }, 'Forget token'),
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

/** An authorisation error says nothing about the health of the cluster. */
function failureText({ status }: Failure): readonly [state: string, words: string] {
  if (status === 401) return ['idle', 'Token required']
  return status === 403 ? ['idle', 'Access denied'] : ['bad', 'Unreachable']
}

/** `ageSeconds` is set if the status is stale. */
function stateText(
  status: Status | undefined,
  ageSeconds: number | undefined,
): readonly [state: string, words: string] {
  if (status === undefined) return ['idle', 'Loading …']
  const [state, text] = clusterState(status)
  return ageSeconds === undefined ? [state, text] : ['idle', `${text} ${span(ageSeconds)} ago`]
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

interface Bindings {
  readonly goTo: ReadonlyMap<string, () => void>
  readonly keys: ReadonlyMap<string, () => void>
  areOff(): boolean
}

/** Keyboard shortcuts. They are disabled while a field has focus or a dialog is open. */
class Shortcuts {
  readonly #bindings: Bindings
  #afterG = false

  constructor(bindings: Bindings) {
    this.#bindings = bindings
  }

  take(event: KeyboardEvent): void {
    if (event.ctrlKey || event.metaKey || event.altKey || this.#bindings.areOff() || isTyping(event.target)) return
    const run = this.#afterG ? this.#bindings.goTo.get(event.key) : this.#bindings.keys.get(event.key)
    const wasAfterG = this.#afterG
    this.#afterG = event.key === 'g' && !wasAfterG
    if (run !== undefined) run()
    else if (event.key === '/' && !wasAfterG) document.querySelector<HTMLElement>('main [data-search]')?.focus()
    else return
    event.preventDefault()
  }
}

function isTyping(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLElement && (target.isContentEditable || /^(?:INPUT|TEXTAREA|SELECT)$/.test(target.tagName))
  )
}

function helpDialog(sections: readonly { readonly name: string; readonly shortcut?: string }[]): Dialog {
  const views = sections.flatMap(({ name, shortcut }) =>
    shortcut === undefined ? [] : [[`g ${shortcut}`, name] as const],
  )
  const rows = [...views, ...OTHERS]
  return {
    title: 'Shortcuts',
    render: () =>
      h(
        'dl.keys',
        rows.map(([keys, meaning]) => [
          h(
            'dt',
            keys.split(' ').map((key) => h('kbd', key)),
          ),
          h('dd', meaning),
        ]),
      ),
  }
}
