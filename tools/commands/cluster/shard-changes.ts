/** `flotilla shard merge|move|transfer-leader|add-replica|promote|remove-replica|compact|flush`. */
import type { Command } from 'commander'
import { parseShardId } from '../../cli/shard-id.ts'
import { examples, type Registry } from '../registry.ts'
import { type OperatorFlags, operatorOptions, requestOperator } from './operator-request.ts'
import { addShardSplit } from './shard-split.ts'

type Send = (command: Command, flags: OperatorFlags, kind: string, id: string, body: object) => Promise<void>

export function addShardChanges(shard: Command, registry: Registry): void {
  const send: Send = (command, flags, kind, id, body) => {
    const number = parseShardId(id)
    return requestOperator(registry, command, flags, {
      start: (admin, options) => admin.changeShard(number, kind, body, options),
      inspectCommand: `flotilla shard show ${number}`,
    })
  }
  operatorOptions(shard.command('transfer-leader'))
    .description('transfer leadership of a shard to another store')
    .argument('<id>', 'shard id')
    .argument('<store>', 'target store, which must hold a replica')
    .addHelpText(
      'after',
      examples(
        'flotilla shard transfer-leader 2 s3',
        'flotilla shard transfer-leader 2 s3 --wait=10s',
        'flotilla shard transfer-leader 2 s3 --dry-run',
      ),
    )
    .action((id: string, store: string, flags: OperatorFlags, command: Command) =>
      send(command, flags, 'transfer-leader', id, { store }),
    )
  addReplicaChanges(shard, send)
  addShardSplit(shard, registry)
  operatorOptions(shard.command('merge'))
    .description('merge two adjacent shards into the left one')
    .argument('<id>', 'shard id')
    .argument('[with]', 'adjacent shard (default: the right neighbour)')
    .addHelpText('after', examples('flotilla shard merge 2', 'flotilla shard merge 2 3 --dry-run'))
    .action((id: string, other: string | undefined, flags: OperatorFlags, command: Command) =>
      send(command, flags, 'merge', id, other === undefined ? {} : { with: parseShardId(other) }),
    )
  addShardMaintenance(shard, registry)
}

function addShardMaintenance(shard: Command, registry: Registry): void {
  operatorOptions(shard.command('compact'))
    .description('compact the Raft log of a shard on all its replicas')
    .argument('<id>', 'shard id')
    .addHelpText('after', examples('flotilla shard compact 2', 'flotilla shard compact 2 --dry-run'))
    .action((id: string, flags: OperatorFlags, command: Command) =>
      requestOperator(registry, command, flags, {
        start: (admin, options) => admin.changeShard(parseShardId(id), 'compact', {}, options),
        inspectCommand: `flotilla shard show ${id}`,
      }),
    )
  operatorOptions(shard.command('flush'))
    .alias('snapshot')
    .description('flush applied writes to the storage engine, so that a restart need not replay them')
    .argument('[id]', 'shard id (default: all shards)')
    .addHelpText('after', examples('flotilla shard flush 2 --wait', 'flotilla shard flush --dry-run'))
    .action((id: string | undefined, flags: OperatorFlags, command: Command) =>
      requestOperator(registry, command, flags, {
        start: (admin, options) =>
          admin.start('snapshot', id === undefined ? {} : { shard: parseShardId(id) }, options),
        inspectCommand: 'flotilla store ls',
      }),
    )
}

function addReplicaChanges(shard: Command, send: Send): void {
  operatorOptions(shard.command('move'))
    .description('move a replica of a shard to another store')
    .argument('<id>', 'shard id')
    .argument('<from>', 'source store')
    .argument('<to>', 'target store')
    .addHelpText('after', examples('flotilla shard move 2 s1 s4 --dry-run', 'flotilla shard move 2 s1 s4 --wait'))
    .action((id: string, from: string, to: string, flags: OperatorFlags, command: Command) =>
      send(command, flags, 'move', id, { from, to }),
    )
  operatorOptions(shard.command('add-replica'))
    .description('add a replica of a shard')
    .argument('<id>', 'shard id')
    .argument('<store>', 'target store')
    .option('--learner', 'add a non-voting replica')
    .addHelpText('after', examples('flotilla shard add-replica 2 s4', 'flotilla shard add-replica 2 s4 --learner'))
    .action((id: string, store: string, flags: OperatorFlags & { learner?: true }, command: Command) =>
      send(command, flags, 'add-replica', id, { store, role: flags.learner === true ? 'learner' : 'voter' }),
    )
  operatorOptions(shard.command('promote'))
    .description('make a learner a voter, replacing one if the shard has enough')
    .argument('<id>', 'shard id')
    .argument('<store>', 'store that holds the learner')
    .addHelpText('after', examples('flotilla shard promote 2 s4 --dry-run', 'flotilla shard promote 2 s4 --wait'))
    .action((id: string, store: string, flags: OperatorFlags, command: Command) =>
      send(command, flags, 'promote', id, { store }),
    )
  operatorOptions(shard.command('remove-replica'))
    .description('remove a replica of a shard')
    .argument('<id>', 'shard id')
    .argument('<store>', 'store that holds the replica')
    .addHelpText('after', examples('flotilla shard remove-replica 2 s4'))
    .action((id: string, store: string, flags: OperatorFlags, command: Command) =>
      send(command, flags, 'remove-replica', id, { store }),
    )
}
