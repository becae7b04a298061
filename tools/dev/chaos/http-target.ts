/** The HTTP target of a chaos client. */
import type { Agent } from 'node:http'
import type { Action, Outcome, ScannedItem } from '../../../src/testing/check/index.ts'
import { http, json, keptConnections, NoResponse, problem, type RawResponse } from '../cluster/http.ts'
import { conditionHeaders, methodOf, OutcomeClassifier } from '../cluster/outcome-classifier.ts'
import { encodeKey, textOfJson } from './keys.ts'
import {
  type BatchStep,
  type CommitOutcome,
  type ListCommit,
  type Page,
  type StaleResponse,
  type Target,
  TOLERATED_CODES,
} from './target.ts'

/** A request counts as hung this long after its deadline. Injected pauses are shorter. */
const HANG_GRACE_MS = 12_000

interface JsonItem {
  readonly key: string
  readonly keyEncoding?: string
  readonly value: string
  readonly encoding?: string
  readonly revision: number
}

interface BatchResult {
  readonly ok: boolean
  readonly revision?: number
  readonly value?: string
  readonly encoding?: string
  readonly found?: boolean
  readonly deleted?: number
  readonly error?: { readonly code: string; readonly outcome: string }
}

export interface HttpTargetOptions {
  /** The gateway for the next request; undefined when none runs. */
  readonly address: () => string | undefined
  readonly timeoutMs: number
  readonly complain: (what: string) => void
}

export class HttpTarget implements Target {
  readonly asksForPages = true
  readonly #options: HttpTargetOptions
  readonly #classifier: OutcomeClassifier
  readonly #agent: Agent = keptConnections(1)

  constructor(options: HttpTargetOptions) {
    this.#options = options
    this.#classifier = new OutcomeClassifier(options.complain, TOLERATED_CODES)
  }

  async perform(key: string, action: Action): Promise<Outcome | undefined> {
    const response = await this.#send(
      methodOf(action),
      `/kv/${encodeKey(key)}`,
      conditionHeaders(action),
      action.kind === 'put' ? action.value : undefined,
    )
    if (response === 'refused') return undefined
    return response === 'lost' ? { kind: 'unknown' } : this.#classifier.answered(response, key, action)
  }

  async batch(steps: readonly BatchStep[], atomic: boolean): Promise<readonly Outcome[] | undefined> {
    const ops = steps.map(({ key, action }) => ({
      op: action.kind,
      key: Buffer.from(key, 'latin1').toString('base64'),
      keyEncoding: 'base64',
      ...(action.kind === 'put' ? { value: action.value } : {}),
    }))
    const response = await this.#send('POST', '/batch', {}, JSON.stringify({ ops, atomic }))
    if (response === 'refused') return undefined
    if (response === 'lost') return steps.map(() => ({ kind: 'unknown' }))
    if (response.status !== 200) {
      const kind = this.#classifier.failed(response, 'batch')
      return steps.map(() => ({ kind }))
    }
    const { results } = json(response) as { readonly results: readonly BatchResult[] }
    if (results.length !== steps.length)
      this.#options.complain(`a batch of ${steps.length} has ${results.length} results`)
    return steps.map(({ action }, position) => this.#classifyStep(action, results[position]))
  }

  async commit({ checks, puts }: ListCommit, name: string | undefined): Promise<CommitOutcome | undefined> {
    const keyOf = (key: string) => ({ key: Buffer.from(key, 'latin1').toString('base64'), keyEncoding: 'base64' })
    const request = {
      if: checks.map(({ key, revision }) => ({ ...keyOf(key), revision })),
      then: puts.map(({ key, value }) => ({ op: 'put', ...keyOf(key), value })),
    }
    const headers: Record<string, string> = name === undefined ? {} : { 'Idempotency-Key': name }
    const response = await this.#send('POST', '/txn', headers, JSON.stringify(request))
    if (response === 'refused') return undefined
    if (response === 'lost') return 'unknown'
    if (response.status === 200)
      return (json(response) as { readonly succeeded: boolean }).succeeded ? 'committed' : 'aborted'
    const failure = problem(response)
    if (failure?.code === 'TRANSACTION_CONFLICT' && failure.outcome === 'none') return 'aborted'
    return this.#classifier.failed(response, 'transaction')
  }

  async scan(start: string, end: string, itemsMax: number, reverse: boolean): Promise<Page | undefined> {
    const query = `start=${encodeKey(start)}&end=${encodeKey(end)}&limit=${itemsMax}&reverse=${reverse}`
    const response = await this.#send('GET', `/kv?${query}`, {}, undefined)
    if (typeof response === 'string') return undefined
    if (response.status !== 200) {
      this.#classifier.failed(response, 'scan')
      return undefined
    }
    const page = json(response) as { readonly items: readonly JsonItem[]; readonly next: string | null }
    return { items: page.items.map(scannedItem), isLast: page.next === null, stalenessMs: 0 }
  }

  async staleGet(key: string): Promise<StaleResponse | undefined> {
    const response = await this.#send('GET', `/kv/${encodeKey(key)}?consistency=stale`, {}, undefined)
    if (typeof response === 'string') return undefined
    const stalenessMs = Number(response.headers['flotilla-staleness-ms'])
    const isAbsent = response.status === 404 && problem(response)?.code === 'KEY_NOT_FOUND'
    if (response.status !== 200 && !isAbsent) {
      this.#classifier.failed(response, 'stale get')
      return undefined
    }
    if (!Number.isFinite(stalenessMs)) {
      this.#options.complain(
        `a stale read lacks its staleness header: ${response.status} ${JSON.stringify(response.headers)}`,
      )
      return undefined
    }
    const revision = Number(response.headers['flotilla-revision'])
    return { found: isAbsent ? undefined : { value: response.body.toString('utf8'), revision }, stalenessMs }
  }

  async close(): Promise<void> {
    this.#agent.destroy()
  }

  async #send(
    method: string,
    path: string,
    headers: Record<string, string>,
    body: string | undefined,
  ): Promise<RawResponse | 'refused' | 'lost'> {
    const { address: choose, timeoutMs, complain } = this.#options
    const address = choose()
    if (address === undefined) return 'refused'
    try {
      return await http(address, {
        method,
        path,
        headers: { 'Flotilla-Timeout-Ms': String(timeoutMs), ...headers },
        hangMs: timeoutMs + HANG_GRACE_MS,
        agent: this.#agent,
        ...(body === undefined ? {} : { body }),
      })
    } catch (error) {
      if (!(error instanceof NoResponse)) throw error
      if (error.kind === 'hang') complain(error.message)
      return error.kind === 'refused' ? 'refused' : 'lost'
    }
  }

  #classifyStep(action: Action, result: BatchResult | undefined): Outcome {
    if (result === undefined) return { kind: 'unknown' }
    if (!result.ok) {
      return { kind: this.#classifier.refused(result.error ?? { code: 'none given' }, 'a step of a batch') }
    }
    const { revision = 0, value = '', encoding, found, deleted } = result
    switch (action.kind) {
      case 'get':
        return { kind: 'read', found: found === false ? undefined : { value: textOfJson(value, encoding), revision } }
      case 'put':
        return { kind: 'written', revision }
      case 'delete':
        return { kind: 'deleted', existed: deleted === 1 }
    }
  }
}

export function scannedItem({ key, keyEncoding, value, encoding, revision }: JsonItem): ScannedItem {
  return { key: textOfJson(key, keyEncoding), value: textOfJson(value, encoding), revision }
}
