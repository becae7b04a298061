/** The interface between a view and the application shell. */
import type { Client } from '../api/client.ts'
import type { Access, Status } from '../api/shapes.ts'
import type { Child } from '../dom/node.ts'
import type { World } from '../world.ts'
import type { Dialogs } from './dialogs.ts'
import type { Loaded } from './loaded.ts'
import type { Readings } from './readings.ts'
import type { ResponseCache } from './response-cache.ts'
import type { Route } from './route.ts'

export interface Context {
  readonly client: Client
  readonly world: World
  readonly dialogs: Dialogs
  readonly readings: Readings
  readonly responses: ResponseCache
  /** The rights of the token. A page is opened only when they are known. */
  readonly access: Access
  /** The status that the sidebar shows, which the shell refreshes for the admin role. */
  readonly status: Loaded<Status>
  /** The gateway's origin, for displayed command lines. */
  readonly endpoint: string
  redraw(): void
  /** Refreshes the page as soon as the pace of refreshes allows. */
  refreshSoon(): void
  /** Refreshes the page at once, to show the result of an action. */
  refreshNow(): void
  /** Navigates to a link. */
  navigate(link: string): void
  /** Replaces the URL without reopening the view. */
  rename(link: string): void
  /** Like `rename`, but Back returns to the previous URL. */
  advance(link: string): void
  /** Shows a toast message. */
  showToast(text: string): void
}

export interface Page {
  readonly title: string
  render(): Child
  /** Reloads the view's data. Failures are displayed instead of thrown. */
  refresh(): Promise<void>
  /** Asks the user if closing the view would lose input. Returns false to keep it open. */
  mayClose?(): boolean
  close?(): void
}

export type OpenPage = (context: Context, route: Route) => Page
