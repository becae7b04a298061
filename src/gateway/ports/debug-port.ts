/** Profiles and support bundles, provided by the composition root. */
export interface DebugPort {
  /** Records a `.cpuprofile`. Rejects early if `signal` is aborted. */
  cpuProfile(seconds: number, signal: AbortSignal): Promise<string>
  /** Records a `.heapprofile` of allocations. */
  heapProfile(seconds: number, signal: AbortSignal): Promise<string>
  /** A `.tar.gz` of diagnostics, without secrets or user keys and values. */
  bundle(signal: AbortSignal): Promise<Uint8Array>
}
