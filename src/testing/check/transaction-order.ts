/**
 * Builds the transaction dependency graph of Adya ("Weak Consistency", 1999) from list histories. The cycle search adds
 * real-time order.
 */
import type { ListVersions } from './list-versions.ts'

/** Why one transaction comes before another one. */
export interface Reason {
  /** A write-write, write-read or read-write dependency, respectively. */
  readonly kind: 'appended-behind' | 'read' | 'appended-unseen'
  readonly key: string
  /** The element that establishes the dependency. */
  readonly element: string
}

export interface Dependency {
  readonly to: number
  readonly reason: Reason
}

export interface TransactionOrder {
  /** Adjacency lists: transactions first, then bundles. */
  readonly followers: readonly (readonly Dependency[])[]
  /**
   * The index of the first bundle node. A bundle represents all edges from its predecessors to its successors, which
   * avoids a quadratic number. Its incoming edges carry the kind, and its outgoing edges the element.
   */
  readonly bundlesFrom: number
}

export function orderTransactions(count: number, lists: Iterable<ListVersions>): TransactionOrder {
  const followers: Dependency[][] = Array.from({ length: count }, () => [])
  const add = (from: number, to: number, reason: Reason): void => {
    if (from !== to) followers[from]?.push({ to, reason })
  }
  for (const list of lists) {
    const { key, elements, authors, readers } = list
    for (let index = 1; index < authors.length; index++)
      add(authors[index - 1] as number, authors[index] as number, {
        kind: 'appended-behind',
        key,
        element: elements[index] as string,
      })
    for (const { reader, length } of readers) {
      if (length > 0)
        add(authors[length - 1] as number, reader, { kind: 'read', key, element: elements[length - 1] as string })
      if (length < authors.length)
        add(reader, authors[length] as number, { kind: 'appended-unseen', key, element: elements[length] as string })
    }
    orderUnread(list, followers, add)
  }
  return { followers, bundlesFrom: count }
}

/** Unread appends follow all observed elements, in unknown order. */
function orderUnread(
  { key, authors, readers, unread }: ListVersions,
  followers: Dependency[][],
  add: (from: number, to: number, reason: Reason) => void,
): void {
  if (unread.length === 0) return
  const elementOf = new Map(unread.map(({ author, element }) => [author, element]))
  const readAll = readers.filter(({ length }) => length === authors.length).map(({ reader }) => reader)
  // Two transactions that read the same version and append to it already form a cycle, so two suffice.
  const both = readAll.filter((reader) => elementOf.has(reader)).slice(0, 2)
  const isBoth = new Set(readAll.filter((reader) => elementOf.has(reader)))
  const bundle = followers.length
  const intoBundle: Reason = { kind: 'appended-unseen', key, element: '' }
  followers.push(
    [...elementOf]
      .filter(([author]) => !isBoth.has(author))
      .map(([to, element]) => ({ to, reason: { ...intoBundle, element } })),
  )
  const last = authors.at(-1)
  if (last !== undefined) add(last, bundle, { ...intoBundle, kind: 'appended-behind' })
  for (const reader of readAll) add(reader, bundle, intoBundle)
  for (const author of both) {
    const element = elementOf.get(author) as string
    if (last !== undefined) add(last, author, { kind: 'appended-behind', key, element })
    for (const reader of readAll) add(reader, author, { kind: 'appended-unseen', key, element })
  }
}
