/** The tab's access token: requested after a 401 response, and kept until the tab closes. */
import type { Credentials, Failure } from '../api/client.ts'
import { type Child, h } from '../dom/node.ts'
import type { World } from '../world.ts'
import type { Dialog, Dialogs } from './dialogs.ts'

const NAME = 'flotilla.token'

export class Session implements Credentials {
  readonly #world: World
  readonly #dialogs: Dialogs
  readonly #changed: () => void
  #prompt: TokenDialog | undefined
  /** The user dismissed the prompt, so it does not reopen automatically. */
  #isDismissed = false

  /** `changed` is called when the token is set or cleared. */
  constructor(world: World, dialogs: Dialogs, changed: () => void) {
    this.#world = world
    this.#dialogs = dialogs
    this.#changed = changed
  }

  get token(): string | undefined {
    return this.#world.session.getItem(NAME) ?? undefined
  }

  refused(failure: Failure): void {
    if (this.#prompt === undefined && !this.#isDismissed)
      this.promptForToken(this.token === undefined ? undefined : failure)
  }

  promptForToken(failure?: Failure): void {
    const prompt = new TokenDialog(failure, (token) => {
      this.#world.session.setItem(NAME, token)
      this.#dialogs.close(prompt)
      this.#isDismissed = false
      this.#changed()
    })
    prompt.closed = () => {
      this.#prompt = undefined
      this.#isDismissed = true
    }
    this.#prompt = prompt
    this.#dialogs.show(prompt)
  }

  forget(): void {
    this.#world.session.removeItem(NAME)
    this.#changed()
  }
}

class TokenDialog implements Dialog {
  readonly title = 'Token required'
  closed?: () => void
  readonly #failure: Failure | undefined
  readonly #submit: (token: string) => void
  #text = ''

  constructor(failure: Failure | undefined, submit: (token: string) => void) {
    this.#failure = failure
    this.#submit = submit
  }

  render(): Child {
    return h(
      'form',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          if (this.#text.trim() !== '') this.#submit(this.#text.trim())
        },
      },
      h('p', 'This gateway requires an access token. It is kept until you close this tab.'),
      this.#failure !== undefined && h('p.notice.bad', 'The gateway rejected the previous token.'),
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
      h('footer', h('button.primary', { type: 'submit', disabled: this.#text.trim() === '' }, 'Continue')),
    )
  }
}
