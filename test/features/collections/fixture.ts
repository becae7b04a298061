/** A running store with tokens, and JSON requests to it. */
import { hash } from 'node:crypto'
import type { TestContext } from 'node:test'
import { connect } from '../../../src/index.ts'
import { startStore } from '../../support/cluster/running-store.ts'

export interface Token {
  readonly name: string
  readonly role: string
  readonly prefixes?: readonly string[]
  readonly rate?: number
}

/** The secret of each token is its name. */
export async function startGateway(t: TestContext, tokens: readonly Token[] = [], settings = {}) {
  const all = [{ name: 'root', role: 'admin' }, ...tokens]
  const configured = all.map((token) => ({ ...token, hash: `sha256:${hash('sha256', token.name)}` }))
  const { base } = await startStore(t, { ...settings, 'gateway.tokens': JSON.stringify(configured) })
  const db = await connect(base, { token: 'root' })
  t.after(() => db.close())
  const send = async (path: string, body: string | Uint8Array<ArrayBuffer>, headers = {}) => {
    const init = { method: 'POST', body, headers: { authorization: 'Bearer root', ...headers } }
    const response = await fetch(base + path, init)
    const text = await response.text()
    return { status: response.status, text, json: JSON.parse(text) }
  }
  const post = (path: string, body: object, token = 'root') =>
    send(path, JSON.stringify(body), { authorization: `Bearer ${token}` })
  return { db, send, post }
}
