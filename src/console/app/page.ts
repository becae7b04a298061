/** The interface between a view and the application shell. */
import type { Client } from '../api/client.ts'
import type { Child } from '../dom/node.ts'
import type { World } from '../world.ts'
import type { Dialogs } from './dialogs.ts'
import type { Readings } from './readings.ts'
import type { ResponseCache } from './response-cache.ts'
import type { Route } from './route.ts'

export interface Context {
  readonly client: Client
  readonly world: World
  readonly dialogs: Dialogs
  readonly readings: Readings
  readonly responses: ResponseCache
  /** The gateway's origin, for displayed command lines. */
  readonly endpoint: string
  redraw(): void
  /** Navigates to a link. */
  navigate(link: string): void
  /** Replaces the URL without reopening the view. */
  rename(link: string): void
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
