/** The tab's access token: requested after a 401 response, and kept until the tab closes. */
import type { Credentials, Failure } from '../api/client.ts'
import { type Child, h } from '../dom/node.ts'
import { visible } from '../parts/kv/keys.ts'
import type { World } from '../world.ts'
import type { Dialog, Dialogs } from './dialogs.ts'

const NAME = 'flotilla.token'

export interface SessionListener {
  /** The token was set or cleared. */
  changed(): void
  /** The gateway rejected the token, or requires one. */
  refused(): void
}

export class Session implements Credentials {
  readonly #world: World
  readonly #dialogs: Dialogs
  readonly #listener: SessionListener
  #isRefused = false

  constructor(world: World, dialogs: Dialogs, listener: SessionListener) {
    this.#world = world
    this.#dialogs = dialogs
    this.#listener = listener
  }

  /** True from a 401 response until the token changes. */
  get isRefused(): boolean {
    return this.#isRefused
  }

  get token(): string | undefined {
    return this.#world.session.getItem(NAME) ?? undefined
  }

  /** Prompts only once, so that a dismissed prompt does not reopen. */
  refused(failure: Failure): void {
    if (this.#isRefused) return
    this.#isRefused = true
    this.#listener.refused()
    this.promptForToken(this.token === undefined ? undefined : failure)
  }

  promptForToken(failure?: Failure): void {
    const prompt = new TokenDialog(failure, (token) => {
      this.#world.session.setItem(NAME, token)
      this.#dialogs.close(prompt)
      this.#changed()
    })
    this.#dialogs.show(prompt)
  }

  forget(): void {
    this.#world.session.removeItem(NAME)
    this.#changed()
  }

  #changed(): void {
    this.#isRefused = false
    this.#listener.changed()
  }
}

/** Returns why the text cannot be a token. A browser would refuse to send most such characters in a header. */
function tokenProblem(text: string): string | undefined {
  const [character] = /[^!-~]/u.exec(text) ?? []
  if (character === undefined) return undefined
  const name = character === ' ' ? 'a space' : `the character ${visible(character)}`
  return `A token cannot contain ${name}. Paste only the token, without quotes.`
}

function rejectionText({ problem }: Failure): string {
  const reason = 'reason' in problem ? problem.reason : undefined
  if (reason === 'token-expired') return 'The previous token has expired.'
  if (reason === 'token-revoked') return 'The previous token was revoked.'
  return 'The gateway rejected the previous token.'
}

class TokenDialog implements Dialog {
  readonly title = 'Token required'
  readonly #failure: Failure | undefined
  readonly #submit: (token: string) => void
  #text = ''

  constructor(failure: Failure | undefined, submit: (token: string) => void) {
    this.#failure = failure
    this.#submit = submit
  }

  render(): Child {
    const problem = tokenProblem(this.#text.trim())
    return h(
      'form',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          const token = this.#text.trim()
          if (token !== '' && tokenProblem(token) === undefined) this.#submit(token)
        },
      },
      h('p', 'This gateway requires an access token. It is kept until you close this tab.'),
      this.#failure !== undefined && h('p.notice.bad', rejectionText(this.#failure)),
      h(
        'label.field',
        h('span', 'Token'),
        h('input', {
          type: 'password',
          name: 'token',
          autocomplete: 'off',
          autofocus: true,
          value: this.#text,
          oninput: (event: Event) => {
            this.#text = (event.target as HTMLInputElement).value
          },
        }),
      ),
      problem !== undefined && h('p.notice.bad', { role: 'alert' }, problem),
      // A disabled button would swallow an Enter that follows a paste within one frame.
      h('footer', h('button.primary', { type: 'submit' }, 'Continue')),
    )
  }
}
