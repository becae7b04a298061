/** Measures one system after the other, and ends with a comparison table. */
import { availableParallelism } from 'node:os'
import { withServersAndData } from '../systems/index.ts'
import { EtcdCluster } from './etcd-cluster.ts'
import { FlotillaCluster } from './flotilla-cluster.ts'
import type { BulkOptions } from './options.ts'
import { type Result, SystemRun } from './system-run.ts'

const DECIMALS = { s: 1, ms: 1, MB: 0, times: 2 }

export function bulkCommand(options: BulkOptions, print: (line: string) => void): Promise<void> {
  return withServersAndData(options.dir, async (children, directory) => {
    const results = { flotilla: [] as Result[], etcd: [] as Result[] }
    // The constructors report missing programs before anything is measured.
    const runs = options.systems.map((system) => {
      const cluster =
        system === 'etcd' ? new EtcdCluster(children, directory) : new FlotillaCluster(children, directory, options)
      return new SystemRun(cluster, options, directory, (result) => {
        results[system].push(result)
        const line = `${system.padEnd(9)}${labelOf(result).padEnd(32)}${amountOf(result).padStart(11)}`
        print(result.details === undefined ? line : `${line}  ${result.details}`)
      })
    })
    print(
      `${options.keys} keys, three members, ${options.engine}, Node ${process.version}, ${availableParallelism()} cores`,
    )
    for (const run of runs) await run.run()
    if (runs.length < 2) return
    print('\n| Operation | Flotilla | etcd (JSON gateway) | Ratio |\n|---|---|---|---|')
    for (const ours of results.flotilla) {
      const theirs = results.etcd.find(({ name }) => name === ours.name)
      if (theirs === undefined || theirs.value === 0) continue
      print(
        `| ${labelOf(ours)} | ${amountOf(ours)} | ${amountOf(theirs)} | ${(ours.value / theirs.value).toFixed(2)} |`,
      )
    }
  })
}

function labelOf({ name, format }: Result): string {
  return format === undefined ? name : `${name} (${format})`
}

function amountOf({ value, unit }: Result): string {
  return `${value.toFixed(DECIMALS[unit])} ${unit}`
}
