/** Groups the findings of the status, so that a problem that many stores share is stated once. */
import type { Status } from '../../api/shapes.ts'

type Finding = NonNullable<Status['findings']>[number]

export interface FindingGroup extends Pick<Finding, 'code' | 'severity'> {
  readonly message: string
  readonly advice: readonly string[]
}

/** Returns one group for each code, in the order of the findings. */
export function groupFindings(findings: readonly Finding[]): FindingGroup[] {
  return [...Map.groupBy(findings, ({ code }) => code)].map(([code, same]) => ({
    code,
    severity: same[0]?.severity ?? 'info',
    message: messageOf(same),
    advice: [...new Set(same.map(({ advice }) => advice))],
  }))
}

/** Messages of the form `STORE: DETAIL` with equal details become one, which lists the stores. */
function messageOf(findings: readonly Finding[]): string {
  const detailOf = ({ subject, message }: Finding): string =>
    message.startsWith(`${subject}: `) ? message.slice(subject.length) : message
  return [...Map.groupBy(findings, detailOf)]
    .map(([detail, same]) => (detail.startsWith(': ') ? same.map(({ subject }) => subject).join(', ') : '') + detail)
    .join('; ')
}
