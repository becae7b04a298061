/** Converts the spellings that the console displays to those of the gateway's filters. */

const UNIT_SECONDS: Readonly<Record<string, number>> = { d: 86_400, h: 3_600, min: 60, m: 60, s: 1 }
const DURATION_PART = /(?<!\d)(\d+) ?(d|h|min|m|s) ?/g

/** Accepts what `clockTime`, `ago` and `span` display. A time without a date is today's, in UTC. */
export function parseTime(text: string, nowMs: number): string {
  const [, day, time] = /^(?:(\d{4}-\d\d-\d\d) )?(\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?: UTC)?$/.exec(text) ?? []
  if (time !== undefined) return `${day ?? new Date(nowMs).toISOString().slice(0, 10)}T${time}Z`
  const duration = text.replace(/ ago$/, '')
  if (duration === '' || duration.replace(DURATION_PART, '') !== '') return text
  let seconds = 0
  for (const [, amount, unit = ''] of duration.matchAll(DURATION_PART))
    seconds += Number(amount) * (UNIT_SECONDS[unit] ?? 0)
  return seconds % 3_600 === 0 ? `${seconds / 3_600}h` : seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`
}

/** Converts a list of types such as `leader changed, election won`. */
export function parseEventTypes(text: string): string {
  const types = text.split(',').map((type) => type.trim().toLowerCase().replaceAll(/\s+/g, '_'))
  return types.filter((type) => type !== '').join()
}
