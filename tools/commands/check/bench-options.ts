/**
 * The benchmark's commands and options, for shell completion and `flotilla help bench`. The benchmark parses its own
 * arguments; a test checks that this list matches them.
 */
interface BenchCommand {
  readonly name: string
  readonly description: string
  readonly options: readonly (readonly [flags: string, description: string])[]
}

const VALUES_OPTION = ['--values <kind>', 'random or json'] as const

const RUNNING_CLUSTER_OPTIONS: BenchCommand['options'] = [
  ['-t, --target <name>', 'system and protocol'],
  ['-e, --endpoints <list>', 'endpoints, separated by commas'],
  ['--timeout <time>', 'operation timeout'],
  ['--token <token>', 'bearer token'],
]

const LOCAL_CLUSTER_OPTIONS: BenchCommand['options'] = [
  ['-k, --keys <n>', 'number of keys'],
  ['-s, --value-bytes <n>', 'value size in bytes'],
  VALUES_OPTION,
  ['--dir <path>', 'directory for temporary data'],
  ['--json <file>', 'also write the results as JSON'],
  ['--enforce', 'exit with code 1 if a target is missed'],
]

export const BENCH_COMMANDS: readonly BenchCommand[] = [
  {
    name: 'run',
    description: 'benchmark a running cluster',
    options: [
      ...RUNNING_CLUSTER_OPTIONS,
      ['-w, --workload <name>', 'put, get, mix or txn-KEYS[-shards][-hot]'],
      ['--read-ratio <share>', 'fraction of gets in the mix workload'],
      ['-c, --connections <n>', 'operations in flight'],
      ['-r, --rate <n>', 'operations per second (open loop)'],
      ['-d, --duration <time>', 'measurement time'],
      ['--warm-up <time>', 'warm-up time before measuring'],
      ['-s, --value-bytes <n>', 'value size in bytes'],
      VALUES_OPTION,
      ['-k, --keys <n>', 'number of keys'],
      ['--distribution <name>', 'key distribution'],
      ['--key-prefix <text>', 'text included in every key'],
      ['--key-layout <name>', 'spread or prefix'],
      ['--seed <n>', 'seed for the key sequence'],
      ['--leaders', 'send each operation directly to its shard leader'],
      ['--no-preload', 'do not write the keys before a read workload'],
      ['--clean', "delete the benchmark's keys after the run"],
      ['-y, --yes', 'do not ask before writing to a cluster that holds other data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'clean',
    description: 'delete the keys that benchmark runs left, and no others',
    options: [...RUNNING_CLUSTER_OPTIONS, ['--key-prefix <text>', 'the --key-prefix of those runs']],
  },
  {
    name: 'compare',
    description: 'benchmark Flotilla, etcd and JetStream in turn on this machine, and compare them',
    options: [
      ['--rounds <n>', 'number of runs per system'],
      ['-d, --duration <time>', 'measurement time per workload'],
      ['--warm-up <time>', 'warm-up time before each measurement'],
      ['--run-in <time>', 'duration of the initial mixed load, for each client type'],
      ['--systems <list>', 'systems to compare'],
      ['--workloads <list>', 'workloads to run'],
      ['--all-goals', 'also check the targets for many shards, a slow disk, idle shards and failover'],
      ...LOCAL_CLUSTER_OPTIONS,
    ],
  },
  {
    name: 'bulk',
    description: 'start local clusters and measure loading, backup, restore, replica fill and range deletion',
    options: [
      ['--keys <n>', 'number of keys'],
      VALUES_OPTION,
      ['--engine <name>', "Flotilla's engine"],
      ['--systems <list>', 'systems to measure'],
      ['--parts <list>', 'parts to measure'],
      ['--formats <list>', "Flotilla's backup formats"],
      ['--rate <n>', 'foreground requests per second'],
      ['--dir <path>', 'directory for temporary data'],
    ],
  },
  {
    name: 'embedded',
    description: 'measure the start-up, memory, reads and writes of openStore, beside plain classic-level',
    options: [
      ['--documents <n>', 'number of JSON documents, of about 500 bytes each'],
      ['--rounds <n>', 'how often each figure is measured on each system'],
      ['-d, --duration <time>', 'measurement time per workload'],
      ['--warm-up <time>', 'load before each measurement'],
      ['--idle <time>', 'pause after the documents are loaded'],
      ['--dir <path>', 'directory for temporary data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'features',
    description: 'measure the CPU time of index builds, clears, purges, counts and short snapshots',
    options: [
      ['--workloads <list>', 'workloads to run'],
      ['--interfaces <list>', 'interfaces to call'],
      ['--scale <factor>', 'multiplies the size of each workload'],
      ['--rounds <n>', 'number of measurements, after one that warms up'],
      ['--idle <time>', 'pause between writing the data and each measurement'],
      ['--dir <path>', 'directory for temporary data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'large',
    description: 'fill one local store with gigabytes of data, and compare the cost of each operation between sizes',
    options: [
      ['--records <list>', 'record counts to compare'],
      VALUES_OPTION,
      ['--engine <name>', 'storage engine'],
      ['--rate <n>', 'foreground requests per second during the move'],
      ['--idle <time>', 'idle time after the load, the restore and the delete'],
      ['--dir <path>', 'directory for temporary data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'metering',
    description: 'measure the ingest of events with a time index and daily totals, beside PostgreSQL',
    options: [
      ['--systems <list>', 'systems to measure'],
      ['--stores <list>', 'numbers of stores'],
      ['--shards <n>', 'number of shards of each cluster'],
      ['--callers <list>', 'numbers of concurrent callers that send single events'],
      ['--batch-callers <list>', 'numbers of concurrent callers that send batches'],
      ['--rounds <n>', 'number of measurements per system and number of callers'],
      ['-d, --duration <time>', 'duration of each measurement'],
      ['--run-in <time>', 'load on each system before the first round'],
      ['--dir <path>', 'directory for temporary data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'primitives',
    description: 'measure counters, lock handoff, queues and state machines under contention, beside etcd and Redis',
    options: [
      ['--systems <list>', 'systems to measure'],
      ['--workloads <list>', 'workloads to run'],
      ['--callers <n>', 'concurrent callers'],
      ['--rounds <n>', 'number of measurements, whose median and range are printed'],
      ['--seconds <n>', 'duration of each measurement'],
      ['--warm-up <n>', 'seconds of load before the first round'],
      ['--dir <path>', 'directory for temporary data'],
    ],
  },
  {
    name: 'shop',
    description: 'measure an application with orders and two indexes, beside etcd, PostgreSQL and MongoDB',
    options: [
      ['--systems <list>', 'systems to measure'],
      ['--callers <list>', 'numbers of concurrent callers'],
      ['--orders <n>', 'number of orders'],
      ['--rounds <n>', 'number of measurements per system and number of callers'],
      ['-d, --duration <time>', 'duration of each measurement'],
      ['--run-in <time>', 'load on each system before the first round'],
      ['--dir <path>', 'directory for temporary data'],
      ['--json <file>', 'also write the results as JSON'],
    ],
  },
  {
    name: 'tenants',
    description: 'measure a light tenant beside a flooding one, with and without a rate limit',
    options: [
      ['--callers <n>', 'concurrent callers of the flooding tenant'],
      ['--rate <n>', 'its rate limit in the last measurement'],
      ['--rounds <n>', 'number of measurements, whose median and range are printed'],
      ['--seconds <n>', 'duration of the warm-up and of each measurement'],
    ],
  },
  {
    name: 'overload',
    description: 'start a local cluster, measure its peak throughput, and overload it',
    options: [
      ['--factor <n>', 'offered load as a multiple of the peak'],
      ['-d, --duration <time>', 'duration of the overload'],
      ['--peak-connections <n>', 'connections used to measure the peak'],
      ['-c, --connections <n>', 'connections used during the overload'],
      ['--read-ratio <share>', 'fraction of gets'],
      ...LOCAL_CLUSTER_OPTIONS,
    ],
  },
  {
    name: 'scale',
    description: 'measure the cost of many shards, a slow disk, idle shards, failover and key expiry on local clusters',
    options: [
      ['--parts <list>', 'scenarios to run'],
      ['--shards <n>', 'shards under load'],
      ['--idle-shards <n>', 'number of idle shards'],
      ['--sync-delay <time>', 'delay added to each sync of one disk'],
      ['--kills <n>', 'number of times to kill a store'],
      ['--stores <list>', 'store counts for scale-out'],
      ['--brokers <list>', 'broker counts for scale-out'],
      ['--ending-keys <n>', 'number of keys with a TTL'],
      ['--ending-spread <time>', 'period over which those keys expire'],
      ['--rounds <n>', 'number of measurements per workload'],
      ['-d, --duration <time>', 'duration of each measurement'],
      ['--run-in <time>', 'duration of the initial mixed load'],
      ...LOCAL_CLUSTER_OPTIONS,
    ],
  },
]
