import type { DataKey, SortedRun } from '../storage/index.ts'
import type { MachineData } from './machine.ts'

/** Passes the writes of `MachineData.writeRun` one by one to an observer, such as the change history. */
export function expandRun(run: SortedRun, firstRevision: number, observer: Pick<MachineData, 'put' | 'delete'>): void {
  for (let i = 0; i < run.keys.length; i++) {
    const key = run.keys[i] as DataKey
    const record = run.valueAt(i)
    if (record === null) observer.delete(key, firstRevision + i)
    else observer.put(key, record)
  }
}
