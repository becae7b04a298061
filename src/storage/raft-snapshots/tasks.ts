/**
 * The tasks of the snapshot workers, which also run on the main thread if no worker can start. A task opens the LevelDB
 * database that the store holds open (same process, same native handle), works, and closes its handle. No state is kept
 * between tasks. A task rejects only if it could not open the database, and returns later failures as values.
 */

import { setTimeout as delay } from 'node:timers/promises'
import { LIMITS } from '../../base/index.ts'
import { encodeRecords } from '../../chunks/index.ts'
import { LevelKvStore } from '../engines/level/index.ts'
import { BatchSequence } from '../integrity/batch-sequence.ts'
import { ChecksummedKvStore } from '../integrity/checksummed-kv-store.ts'
import type { KvStore } from '../kv-store.ts'
import { replicatedRangesOf } from '../layout.ts'
import { deletionPause, InstallRate, installationPause, type Sleeper } from './install-rate.ts'
import { destroyRange, installRange, type RangeResult } from './range-changer.ts'
import { RangeExporter } from './range-exporter.ts'
import { FileStaging } from './staging.ts'
import {
  type DestroyTask,
  type ExportTask,
  failed,
  type InstallTask,
  READ_AHEAD_CHUNKS,
  type Task,
  type TaskOutcome,
  type ToMain,
  type ToWorker,
  type WorkerDatabase,
} from './worker-protocol.ts'

const SLEEPER: Sleeper = {
  nowMs: () => performance.now(),
  sleep: (delayMs) => (delayMs > 0 ? delay(delayMs) : undefined),
}

export async function runTask(task: Task): Promise<unknown> {
  switch (task.kind) {
    case 'ping':
      return undefined
    case 'encode':
      return encodeRecords(task.records, task.encoding)
    case 'export':
      return await exportRange(task)
    case 'install':
      return await installSnapshot(task)
    case 'destroy':
      return await destroyGroup(task)
  }
}

async function exportRange(task: ExportTask): Promise<TaskOutcome> {
  let complete = false
  const outcome = await attempt('export a snapshot', task.database, async (kv) => {
    complete = await sendChunks(task, kv)
  })
  // The port and the task result are not ordered, so the port has its own final message.
  send(task, { kind: 'end', complete, outcome }, [])
  task.port.close()
  return outcome
}

/** Returns whether all chunks were sent. */
async function sendChunks(task: ExportTask, kv: KvStore): Promise<boolean> {
  const credits = new Credits(task)
  const exporter = await RangeExporter.open(kv, { ...task, blockBytes: LIMITS.snapshotChunkBytes })
  try {
    const { state } = exporter
    send(task, { kind: 'state', state }, [])
    while (await credits.take()) {
      const chunk = await exporter.next()
      if (chunk === undefined) return true
      // The chunk owns its buffer, so handing the buffer over costs no copy.
      send(task, { kind: 'chunk', chunk }, [chunk.buffer as ArrayBuffer])
    }
    return false
  } finally {
    await exporter.close()
  }
}

async function installSnapshot(task: InstallTask): Promise<TaskOutcome<RangeResult>> {
  const staging = new FileStaging(task.stagingDirectory)
  return await attempt('install a snapshot', task.database, async (kv, engine) => {
    const sequence = new BatchSequence(task.group, task.links)
    const rate = new InstallRate(task.rate)
    const pause = installationPause(SLEEPER, rate)
    const changes = await engine.pastCorruption(replicatedRangesOf(task.marker.range), () =>
      installRange(kv, staging, task.group, sequence, task.marker, pause, () => rate.isIdle),
    )
    return { links: sequence.numbers, changes }
  })
}

async function destroyGroup(task: DestroyTask): Promise<TaskOutcome<RangeResult>> {
  return await attempt('delete the data of a group', task.database, async (kv, engine) => {
    const sequence = new BatchSequence(task.group, task.links)
    const changes = await engine.pastCorruption(replicatedRangesOf(task.destruction.range), () =>
      destroyRange(kv, task.group, sequence, task.destruction, deletionPause(SLEEPER)),
    )
    return { links: sequence.numbers, changes }
  })
}

async function attempt<Result>(
  action: string,
  { level, allowsUnchecksummed }: WorkerDatabase,
  run: (kv: ChecksummedKvStore, engine: LevelKvStore) => Promise<Result>,
): Promise<TaskOutcome<Result>> {
  const engine = await LevelKvStore.open(level)
  const kv = new ChecksummedKvStore(engine, allowsUnchecksummed)
  try {
    try {
      return { ok: true, result: await run(kv, engine) }
    } finally {
      await kv.close()
    }
  } catch (error) {
    return failed(error, action)
  }
}

function send(task: ExportTask, message: ToMain, transfer: ArrayBuffer[]): void {
  task.port.postMessage(message, transfer)
}

/** Credit-based backpressure from the reader. */
class Credits {
  #credits = READ_AHEAD_CHUNKS
  #cancelled = false
  #wake: (() => void) | undefined

  constructor(task: ExportTask) {
    task.port.on('message', (message: ToWorker) => {
      if (message.kind === 'credit') this.#credits++
      else this.#cancelled = true
      this.#wake?.()
    })
    task.port.on('close', () => {
      this.#cancelled = true
      this.#wake?.()
    })
  }

  /** Waits for a credit and takes it; false when the export is cancelled. */
  async take(): Promise<boolean> {
    while (this.#credits === 0 && !this.#cancelled) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    this.#credits--
    return !this.#cancelled
  }
}
