/**
 * The dialog for every modifying action. It shows a preview and the equivalent command line, runs the action after
 * confirmation, and then shows the result.
 */
import { asFailure, type Client, type Failure } from '../../api/client.ts'
import type { Operator } from '../../api/shapes.ts'
import type { Dialog } from '../../app/dialogs.ts'
import type { Context } from '../../app/page.ts'
import { mayWrite } from '../../app/rights.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { operatorPreview, operatorProgress } from '../cluster/operators.ts'
import { SplitResult } from '../cluster/split-result.ts'
import { button, failureNotice } from '../components.ts'
import { commandLine, curlLine, piped } from './command.ts'
import { type Field, fieldNode, type Values } from './fields.ts'

export interface Plan {
  readonly method: 'POST' | 'PATCH' | 'PUT' | 'DELETE'
  readonly path: string
  readonly json?: unknown
  readonly bytes?: Uint8Array<ArrayBuffer>
  readonly headers?: Readonly<Record<string, string>>
  /** The arguments after `flotilla`. Absent if the CLI has no equivalent, in which case `bytes` is JSON. */
  readonly command?: readonly string[]
  /** The command's standard input: the name of a file, or the bytes themselves. */
  readonly input?: string | Uint8Array
}

export interface Action {
  readonly title: string
  readonly about: Child
  readonly fields?: readonly Field[]
  /** The label of the confirmation button. */
  readonly verb: string
  readonly isDangerous?: boolean
  /** Returns the request, or a validation message. */
  plan(values: Values): Plan | string
  /** Renders a local preview. If absent, the request is sent with `dry_run=true`. */
  dryRun?(values: Values): Child
  /** Runs just before the request, and prevents it by rejecting with Failure. */
  check?(): Promise<void>
  /** Returns whether a dry-run response means that no change is needed. */
  isNothing?(response: unknown): boolean
  /** Renders a dry-run response. By default it is shown as operators. */
  preview?(response: unknown): Child
  /** Renders a failure in the console's own words. Returns undefined to show the gateway's. */
  explain?(failure: Failure): Child
  /** Checks after a failure whether the change is stored nevertheless. `isUncertain` is set once a response was lost. */
  isApplied?(client: Client, isUncertain: boolean): Promise<boolean>
  /** Returns why a successful request changed nothing, if that is so. */
  unchanged?(response: unknown): string | undefined
  /** Renders the response after the action succeeds. */
  result?(response: unknown): Child
  /** Returns a secret that only this response contains. The dialog stays open until the user has saved it. */
  secret?(response: unknown): string | undefined
  /** Called with the response after the action succeeds. */
  done?(response: unknown): void
}

export function act(context: Context, action: Action): void {
  context.dialogs.show(new ActionDialog(context, action))
}

type Phase = 'asking' | 'doing' | 'following' | 'done'

/** The debounce delay for previews. */
const TYPING_MS = 250
const FOLLOW_MS = 500
/** How often to look for the new shards of a split in the map. */
const SPLIT_LOOKUPS_MAX = 20

class ActionDialog implements Dialog {
  readonly title: string
  readonly #context: Context
  readonly #action: Action
  readonly #values: Record<string, string> = {}
  #phase: Phase = 'asking'
  #tried: { readonly answer: unknown } | undefined
  #failure: Failure | undefined
  #operator: Operator | undefined
  #response: unknown
  readonly #split: SplitResult
  #isUncertain = false
  /** Set if the request failed, but its change was found to be stored. */
  #isFoundApplied = false
  #secret: string | undefined
  #isSecretSaved = false
  #cancelWaiting: (() => void) | undefined
  /** A request counter, used to discard superseded responses. */
  #requestNumber = 0

  constructor(context: Context, action: Action) {
    this.#context = context
    this.#action = action
    this.title = action.title
    this.#split = new SplitResult(context.client)
    for (const { name, initial } of action.fields ?? []) this.#values[name] = initial
    void this.#try()
  }

  get isHeld(): boolean {
    return this.#phase === 'doing' || (this.#secret !== undefined && !this.#isSecretSaved)
  }

  closed(): void {
    this.#requestNumber++
    this.#cancelWaiting?.()
  }

  #plan(): Plan | string {
    return mayWrite(this.#context.access) ? this.#action.plan(this.#values) : 'This token can only read.'
  }

  async #try(): Promise<void> {
    const requestNumber = ++this.#requestNumber
    this.#tried = undefined
    this.#failure = undefined
    const plan = this.#plan()
    if (typeof plan === 'string' || this.#action.dryRun !== undefined) return
    try {
      const path = `${plan.path}${plan.path.includes('?') ? '&' : '?'}dry_run=true`
      const answer = await this.#context.client.json(path, requestOf(plan))
      if (requestNumber === this.#requestNumber) this.#tried = { answer }
    } catch (error) {
      if (requestNumber === this.#requestNumber) this.#failure = asFailure(error)
    }
    this.#context.redraw()
  }

  #change(name: string, value: string): void {
    this.#values[name] = value
    this.#tried = undefined
    this.#requestNumber++
    this.#cancelWaiting?.()
    this.#cancelWaiting = this.#context.world.after(TYPING_MS, () => void this.#try())
  }

  async #do(): Promise<void> {
    const plan = this.#plan()
    if (typeof plan === 'string' || this.#phase !== 'asking') return
    this.#phase = 'doing'
    this.#failure = undefined
    try {
      await this.#action.check?.()
      const response = await this.#context.client.json<unknown>(plan.path, requestOf(plan))
      this.#phase = 'done'
      this.#response = response
      this.#secret = this.#action.secret?.(response)
      if (isOperator(response) && response.id !== null) this.#follow(response)
      this.#action.done?.(response)
    } catch (error) {
      await this.#fail(asFailure(error))
    }
    this.#context.refreshNow()
    this.#context.redraw()
  }

  async #fail(failure: Failure): Promise<void> {
    this.#isUncertain ||= failure.isOutcomeUnknown
    const check = this.#isUncertain || failure.status === 412 ? this.#action.isApplied : undefined
    const isApplied = await check?.(this.#context.client, this.#isUncertain).catch(asFailure)
    this.#isFoundApplied = isApplied === true
    this.#phase = this.#isFoundApplied ? 'done' : 'asking'
    if (this.#isFoundApplied) this.#action.done?.(undefined)
    else this.#failure = failure
  }

  async #findSplit(operator: Operator, lookupsLeft = SPLIT_LOOKUPS_MAX): Promise<void> {
    const requestNumber = this.#requestNumber
    const isComplete = await this.#split.load(operator)
    this.#context.redraw()
    if (isComplete || lookupsLeft === 1 || requestNumber !== this.#requestNumber) return
    this.#cancelWaiting = this.#context.world.after(FOLLOW_MS, () => void this.#findSplit(operator, lookupsLeft - 1))
  }

  #follow(operator: Operator): void {
    const wasFollowing = this.#phase === 'following'
    this.#operator = operator
    this.#phase = operator.state === 'running' ? 'following' : 'done'
    if (this.#phase === 'done') {
      if (wasFollowing) this.#context.refreshNow()
      void this.#findSplit(operator)
      return
    }
    const requestNumber = this.#requestNumber
    this.#cancelWaiting = this.#context.world.after(FOLLOW_MS, () => {
      this.#context.client
        .json<Operator>(`admin/operators/${operator.id}`)
        .then((next) => requestNumber === this.#requestNumber && this.#follow(next))
        // The placement driver may be changing leader, so keep polling.
        .catch((error: unknown) => asFailure(error) && requestNumber === this.#requestNumber && this.#follow(operator))
        .finally(() => this.#context.redraw())
    })
  }

  render(): Child {
    return this.#phase === 'following' || this.#phase === 'done' ? this.#outcome() : this.#form()
  }

  #form(): VirtualNode {
    const { about, fields = [], isDangerous, verb, dryRun } = this.#action
    const plan = this.#plan()
    const missing = typeof plan === 'string' ? plan : undefined
    const mayAct = missing === undefined && this.#phase === 'asking' && (dryRun !== undefined || this.#isWorthwhile)
    return h(
      'form',
      {
        onsubmit: (event: Event) => {
          event.preventDefault()
          if (mayAct) void this.#do()
        },
      },
      h('p.muted', about),
      fields
        .filter(({ isVisible }) => isVisible === undefined || isVisible(this.#values))
        .map((field, position) =>
          fieldNode(field, this.#values, position === 0, (value) => this.#change(field.name, value)),
        ),
      h('div.would', h('h3', 'Preview'), this.#preview(missing)),
      this.#failure !== undefined && (this.#action.explain?.(this.#failure) ?? failureNotice(this.#failure)),
      this.#isUncertain &&
        this.#failure?.isOutcomeUnknown === false &&
        h('p.notice.warn', 'An earlier attempt got no response, and may have been applied.'),
      typeof plan !== 'string' && commandNode(plan, this.#context),
      h(
        'footer',
        button('Cancel', () => this.#context.dialogs.close(this), {
          autofocus: fields.length === 0,
          disabled: this.isHeld,
        }),
        h(
          'button',
          { type: 'submit', class: isDangerous === true ? 'danger' : 'primary', disabled: !mayAct },
          this.#phase === 'doing' ? 'Working …' : verb,
        ),
      ),
    )
  }

  get #isWorthwhile(): boolean {
    return this.#tried !== undefined && this.#action.isNothing?.(this.#tried.answer) !== true
  }

  #preview(missing: string | undefined): Child {
    if (missing !== undefined) return h('p.muted', missing)
    const { dryRun, preview } = this.#action
    if (dryRun !== undefined) return dryRun.call(this.#action, this.#values)
    if (this.#tried === undefined)
      return h('p.muted', this.#failure === undefined ? 'Loading …' : 'This action is not possible.')
    return (preview ?? operatorPreview)(this.#tried.answer)
  }

  #outcome(): VirtualNode {
    return h(
      'div.outcome',
      this.#status(),
      this.#secret !== undefined && this.#secretNode(this.#secret),
      this.#action.result?.(this.#response),
      h(
        'footer',
        h(
          'button.primary',
          { type: 'button', autofocus: true, disabled: this.isHeld, onclick: () => this.#context.dialogs.close(this) },
          'Close',
        ),
      ),
    )
  }

  #status(): Child {
    if (this.#operator !== undefined) return [operatorProgress(this.#operator), this.#split.render(this.#operator)]
    if (this.#isFoundApplied) {
      const text = this.#isUncertain ? 'The response was lost, but the change is stored.' : 'This is already stored.'
      return h('p', { role: 'status' }, text)
    }
    const reason = this.#action.unchanged?.(this.#response)
    if (reason === undefined) return h('p', { role: 'status' }, 'Done.')
    return h('p.notice.warn', { role: 'status' }, `Nothing was changed, because ${reason}.`)
  }

  #secretNode(secret: string): Child {
    const onchange = (): void => {
      this.#isSecretSaved = !this.#isSecretSaved
    }
    return [
      h(
        'div.command',
        h('h3', 'Copy it now. It is not shown again.'),
        h('div', h('code.setting', secret), copyButton(secret, this.#context)),
      ),
      h('label.check', h('input', { type: 'checkbox', checked: this.#isSecretSaved, onchange }), 'I have saved it'),
    ]
  }
}

function requestOf({ method, json, bytes, headers }: Plan) {
  return {
    method,
    ...(json === undefined ? {} : { json }),
    ...(bytes === undefined ? {} : { bytes }),
    ...(headers === undefined ? {} : { headers }),
  }
}

function isOperator(response: unknown): response is Operator {
  return typeof response === 'object' && response !== null && 'steps' in response && 'state' in response
}

function lineOf({ command, input, bytes, method, path }: Plan, { endpoint, access }: Context): string | undefined {
  if (command === undefined) return curlLine(method, `${endpoint}/${path}`, access.name !== null, bytes)
  return typeof input === 'object'
    ? piped(input, commandLine(command, endpoint))
    : commandLine(command, endpoint, input)
}

/** Wraps each word in a span, so that lines do not break at the hyphens of an option. */
function wordSpans(command: string): Child {
  return command.split(' ').map((word, position) => [position > 0 && ' ', h('span', word)])
}

/** A command is shown only if it does exactly what the button does. */
function commandNode(plan: Plan, context: Context): Child {
  const command = lineOf(plan, context)
  if (command === undefined) return null
  return h(
    'div.command',
    h('h3', 'Equivalent command'),
    h('div', h('code', wordSpans(command)), copyButton(command, context)),
  )
}

/** A copy-to-clipboard button. It is omitted outside secure contexts, where the clipboard API is unavailable. */
function copyButton(text: string, context: Context): Child {
  if (!('clipboard' in navigator)) return null
  return button(
    'Copy',
    () => {
      navigator.clipboard.writeText(text).then(
        () => context.showToast('Copied'),
        () => context.showToast('Clipboard access was denied'),
      )
    },
    { class: 'quiet' },
  )
}
