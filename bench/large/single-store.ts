/**
 * A cluster with one replica per shard, so that one store holds all data. It has a second store only during a move.
 * Requests ignore the port that the workload chose, because the first store exits at the end of the move.
 */
import { join } from 'node:path'
import { present } from '../../src/base/index.ts'
import { type Entry, FlotillaCluster, Http, type Member } from '../bulk/index.ts'
import { OperatingError } from '../operating-error.ts'
import { type Child, type ChildProcesses, FlotillaSystem } from '../systems/index.ts'

export class SingleStore extends FlotillaCluster {
  /** Every backup or restore process so far. */
  readonly tools: Pick<Member, 'child'>[] = []
  readonly backupDirectory: string
  readonly #children: ChildProcesses
  readonly #directory: string
  readonly #http = new Http()

  constructor(children: ChildProcesses, directory: string, engine: string) {
    super(children, directory, { engine, formats: [], stores: 1 })
    this.#children = children
    this.#directory = directory
    this.backupDirectory = join(directory, 'backup')
  }

  override put(_port: number, entry: Entry): Promise<string> {
    return super.put(this.#port, entry)
  }

  override get(_port: number, key: string): Promise<string> {
    return super.get(this.#port, key)
  }

  send(method: string, path: string): Promise<string> {
    return this.#http.send(this.#port, method, path)
  }

  json<Document>(method: string, path: string): Promise<Document> {
    return this.#http.json(this.#port, method, path)
  }

  /** Runs the command on `backupDirectory`, as a child process whose memory and CPU time can be measured. */
  async runTool(command: 'backup' | 'restore'): Promise<void> {
    const { tool } = new FlotillaSystem(this.#children)
    const args = [tool, '-e', `http://127.0.0.1:${this.#port}`, command, this.backupDirectory]
    const child: Child = this.#children.start(command, process.execPath, args, this.#directory)
    this.tools.push({ child })
    await child.exited
    if (child.exit?.code !== 0) throw new OperatingError(`the ${command} failed:\n${child.output()}`)
  }

  get #port(): number {
    return present(this.members.find(({ child }) => child.isRunning) ?? this.members[0], 'a store').port
  }
}
