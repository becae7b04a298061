/** The store label `weight`, which scales a store's share of replicas and leaders. */

type Labels = Readonly<Record<string, string | null>>

/** A missing label means 1, as does one that is negative or not a number. A blank one means 0. */
export function weightOf(labels: Labels): number {
  const weight = Number(labels.weight ?? 1)
  return Number.isFinite(weight) && weight >= 0 ? weight : 1
}

/** Describes an invalid label. Returns undefined if it is valid or missing. */
export function weightProblem(labels: Labels): string | undefined {
  const text = labels.weight ?? '1'
  if (text.trim() !== '' && Number(text) === weightOf(labels)) return undefined
  return `the label weight must be a non-negative number such as 0.5, but is ${JSON.stringify(text)}`
}
