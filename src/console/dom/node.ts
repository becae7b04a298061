/**
 * Virtual DOM nodes, rebuilt on each render and applied by `patch.ts`. Strings always become text nodes, so keys and
 * values cannot inject markup.
 */

export interface Properties {
  /** Identifies a child among its siblings across renders. Without it, children are matched by tag and position. */
  readonly key?: string | number
  readonly class?: string | undefined
  /** Set through the style object, which a strict Content-Security-Policy allows. */
  readonly style?: Readonly<Record<string, string>>
  /** Called once with the new element. May return a cleanup function. */
  readonly mounted?: (element: object) => (() => void) | undefined
  /** Called after each render that includes the element. */
  readonly drawn?: (element: object) => void
  /** Names that start with `on` are listeners. Others are set as attributes, or as properties where necessary. */
  readonly [name: string]: unknown
}

export interface VirtualNode {
  readonly tag: string
  readonly properties: Properties
  readonly children: readonly (VirtualNode | string)[]
}

export type Child = VirtualNode | string | number | false | null | undefined | readonly Child[]

const NONE: Properties = {}

/** Creates a node, as in `h('div.card', { id: 'x' }, 'text')`. Omits children that are false, null or undefined. */
export function h(selector: string, ...rest: readonly (Properties | Child)[]): VirtualNode {
  const [tag = 'div', ...classes] = selector.split('.')
  const [first, ...others] = rest
  const hasProperties = isProperties(first)
  const given = hasProperties ? first : NONE
  const children: (VirtualNode | string)[] = []
  for (const child of hasProperties ? others : rest) collect(child as Child, children)
  if (classes.length === 0) return { tag, properties: given, children }
  const all = given.class === undefined || given.class === '' ? classes : [...classes, given.class]
  return { tag, properties: { ...given, class: all.join(' ') }, children }
}

function isProperties(value: Properties | Child): value is Properties {
  return (
    typeof value === 'object' && value !== null && !Array.isArray(value) && !('tag' in value && 'children' in value)
  )
}

function collect(child: Child, into: (VirtualNode | string)[]): void {
  if (child === false || child === null || child === undefined) return
  if (typeof child === 'string') into.push(child)
  else if (typeof child === 'number') into.push(String(child))
  else if (Array.isArray(child)) for (const inner of child as readonly Child[]) collect(inner, into)
  else into.push(child as VirtualNode)
}
