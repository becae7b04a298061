/**
 * The reference pages, made from the catalogues in the sources. `generate.ts` writes them; a test checks that what is committed is what these functions say.
 */

import { alertsPage } from './alerts-page.ts'
import { apiPage } from './api-page.ts'
import { commandsPage } from './commands-page.ts'
import { errorsPage } from './errors-page.ts'
import { eventsPage } from './events-page.ts'
import { metricsPage } from './metrics-page.ts'
import { observabilityFiles } from './observability/files.ts'
import { routesPage } from './routes-page.ts'
import { settingsPage } from './settings-page.ts'

/** Path in the repository, to the text that belongs there. */
export async function referencePages(): Promise<ReadonlyMap<string, string>> {
  return new Map([
    ['docs/operations/alerts.md', alertsPage()],
    ['docs/reference/api.md', apiPage()],
    ['docs/reference/cli.md', await commandsPage()],
    ['docs/reference/configuration.md', settingsPage()],
    ['docs/reference/errors.md', errorsPage()],
    ['docs/reference/events.md', eventsPage()],
    ['docs/reference/http-api.md', routesPage()],
    ['docs/reference/metrics.md', metricsPage()],
    ...observabilityFiles(),
  ])
}
