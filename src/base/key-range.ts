/** The keys in [start, end), as strings with one code unit per byte. An undefined `end` means no upper bound. */
export interface KeyRange {
  readonly start: string
  readonly end: string | undefined
}
