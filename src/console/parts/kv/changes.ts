/** A live list of key changes. It starts only on request, because a watch makes the stores retain their changes. */

import type { Failure } from '../../api/client.ts'
import type { Change } from '../../api/shapes.ts'
import { follow, type StreamedMessage, type StreamState } from '../../api/stream.ts'
import type { Context } from '../../app/page.ts'
import { type Child, h, type VirtualNode } from '../../dom/node.ts'
import { badge, button, card, failureNotice, keyNode, timestampNode } from '../components.ts'
import { documentBytes, percentText, utf8Bytes } from './keys.ts'
import { previewOf } from './value-text.ts'

const SHOWN_MAX = 50

interface Seen {
  readonly id: string
  readonly type: string
  readonly ts: string
  readonly change: Change
}

const STATES: Readonly<Record<StreamState, string>> = {
  connecting: 'Starting the watch …',
  live: 'No changes yet.',
  lost: 'The watch was interrupted. Reconnecting …',
}

export class LiveChanges {
  readonly #context: Context
  #stop: (() => void) | undefined
  #state: StreamState = 'connecting'
  #refusal: Failure | undefined
  #seen: readonly Seen[] = []
  #prefix = ''

  constructor(context: Context) {
    this.#context = context
  }

  /** Renders the start/stop button. */
  toggle(prefix: string): VirtualNode {
    const isOn = this.#stop !== undefined
    return button(
      isOn ? 'Stop watching' : 'Watch changes',
      () => {
        if (isOn) this.close()
        else this.#begin(prefix)
        this.#context.redraw()
      },
      { 'aria-pressed': String(isOn) },
    )
  }

  /** Restarts an active watch with a new prefix. */
  turnTo(prefix: string): void {
    if (this.#stop === undefined || prefix === this.#prefix) return
    this.close()
    this.#begin(prefix)
  }

  close(): void {
    this.#stop?.()
    this.#stop = undefined
    this.#seen = []
  }

  render(): Child {
    if (this.#stop === undefined) return null
    if (this.#refusal !== undefined) return card('Changes', failureNotice(this.#refusal))
    const nowMs = this.#context.world.nowMs()
    const rows = this.#seen.map((seen) => row(seen, nowMs))
    return card(
      'Changes',
      rows.length === 0 || this.#state === 'lost' ? h('p.empty', { role: 'status' }, STATES[this.#state]) : null,
      rows.length === 0 ? null : h('ul.rows.events', { 'aria-label': 'Changes' }, rows),
    )
  }

  #begin(prefix: string): void {
    const { client, world, redraw } = this.#context
    this.#prefix = prefix
    this.#state = 'connecting'
    const path = prefix === '' ? 'watch' : `watch?prefix=${percentText(utf8Bytes(prefix))}`
    this.#stop = follow(client, world, path, {
      take: (messages) => this.#take(messages),
      state: (state, refusal) => {
        this.#state = state
        this.#refusal = refusal
        redraw()
      },
    })
  }

  #take(messages: readonly StreamedMessage[]): void {
    const ts = new Date(this.#context.world.nowMs()).toISOString()
    const received = messages.flatMap(({ type, data }): Seen[] => {
      const change = type === 'put' || type === 'delete' ? (JSON.parse(data) as Change) : undefined
      return change === undefined
        ? []
        : [{ id: `${change.revision} ${change.keyEncoding} ${change.key}`, type, ts, change }]
    })
    if (received.length === 0) return
    this.#seen = [...received.reverse(), ...this.#seen].slice(0, SHOWN_MAX)
    this.#context.refreshSoon()
    this.#context.redraw()
  }
}

function row({ id, type, ts, change }: Seen, nowMs: number): VirtualNode {
  const { key = '', keyEncoding, value, encoding, expired } = change
  return h(
    'li',
    { key: id },
    h('span.when.muted', timestampNode(ts, nowMs)),
    h('span.type', badge(type, type === 'put' ? 'plain' : 'idle')),
    h(
      'span.what',
      keyNode(documentBytes(key, keyEncoding)),
      ' ',
      h('span.muted', expired === true ? 'expired' : value !== undefined && previewOf(value, encoding)),
    ),
  )
}
