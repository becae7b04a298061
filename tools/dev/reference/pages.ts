/** The list of generated files. `generate.ts` writes them, and a test checks that the committed copies are current. */
import { alertsPage } from './alerts-page.ts'
import { apiPages } from './api-page.ts'
import { commandsPage } from './commands-page.ts'
import { errorsPage } from './errors-page.ts'
import { eventsPage } from './events-page.ts'
import { metricsPage } from './metrics-page.ts'
import { observabilityFiles } from './observability/files.ts'
import { routesPage } from './routes-page.ts'
import { settingsPage } from './settings-page.ts'

/** Maps repository paths to their content. */
export async function referencePages(): Promise<ReadonlyMap<string, string>> {
  return new Map([
    ['docs/operations/alerts.md', alertsPage()],
    ...apiPages(),
    ['docs/reference/cli.md', await commandsPage()],
    ['docs/reference/configuration.md', settingsPage()],
    ['docs/reference/errors.md', errorsPage()],
    ['docs/reference/events.md', eventsPage()],
    ['docs/reference/http-api.md', routesPage()],
    ['docs/reference/metrics.md', metricsPage()],
    ...observabilityFiles(),
  ])
}
