/** The result of checking one property of a cluster. */
export interface Finding {
  readonly what: string
  readonly ok: boolean
  readonly detail: string
}

/** Passes, with `successDetail` as its text, if there are no problems. */
export function finding(what: string, problems: readonly string[], successDetail: string): Finding {
  const shown = problems.slice(0, SHOWN_MAX).join('; ')
  const rest = problems.length > SHOWN_MAX ? `; and ${problems.length - SHOWN_MAX} more` : ''
  return { what, ok: problems.length === 0, detail: problems.length === 0 ? successDetail : `${shown}${rest}` }
}

export const SHOWN_MAX = 5
