/**
 * Renders the runbook as `runbook/alerts.html`. Prometheus serves this page itself, so the links in alerts need no
 * external site or Internet access.
 */
import path from 'node:path'
import { ALERTS, type AlertName } from './alerts.ts'
import { RUNBOOK } from './runbook.ts'

const FILE = 'alerts.html'

/** Prometheus replaces `$externalURL` with its own address. */
export function runbookUrl(alert: AlertName): string {
  return `{{ $externalURL }}/user/${FILE}#${headingOf(alert)}`
}

/** The alert's anchor, both in this page and in docs/operations/alerts.md. */
export function headingOf(alert: AlertName): string {
  return alert.toLowerCase()
}

const STYLE = `
body { font: 16px/1.5 system-ui, sans-serif; max-width: 50rem; margin: 2rem auto; padding: 0 1rem; color: #1b2733; background: #fff }
section { border-top: 1px solid #d5dde5; padding: 0 .8rem } section:target { border-left: 4px solid #c0392b }
code { font: 14px/1.4 ui-monospace, monospace; background: #f0f3f6; padding: 0 .2rem; overflow-wrap: anywhere } li { margin: .4rem 0 }
@media (prefers-color-scheme: dark) { body { color: #dde5ec; background: #12181f } section { border-color: #33404d } code { background: #1b242e } a { color: #7db4ea } }
`

export function runbookPage(): string {
  const sections = ALERTS.map(({ name }) => {
    const { meaning, steps } = RUNBOOK[name]
    const items = steps.map((step) => `<li>${html(step)}</li>`).join('\n')
    return `<section id="${headingOf(name)}">\n<h2>${name}</h2>\n<p>${html(meaning)}</p>\n<ol>\n${items}\n</ol>\n</section>`
  })
  return `<!doctype html>
<!-- Made by \`npm run reference\` from the sources. Do not edit. -->
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Flotilla: what to do about an alert</title>
<style>${STYLE}</style>
<h1>What to do about an alert</h1>
${sections.join('\n')}
</html>
`
}

/** Converts code spans, bold text and links. Links to other pages become file paths, because those are not served. */
function html(markdown: string): string {
  const escaped = markdown.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;')
  return escaped
    .replace(/`([^`]+)`/g, '<code>$1</code>')
    .replace(/\*\*([^*]+)\*\*/g, '<strong>$1</strong>')
    .replace(/\[([^\]]+)\]\((#[^)]+)\)/g, '<a href="$2">$1</a>')
    .replace(/\[([^\]]+)\]\(([^)#]+)[^)]*\)/g, (_, text: string, file: string) => {
      const page = path.posix.join('docs/operations', file)
      return text === file ? page : `${text} (${page})`
    })
}
