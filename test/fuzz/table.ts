/** All fuzz targets, and a check that every export named like a decoder is among them. */
import type { Repository } from '../support/repository.ts'
import type { Decoder } from './decoder.ts'
import { HISTORY_DECODERS } from './history-decoders.ts'
import { LEVEL_DECODERS } from './level-decoders.ts'
import { SNAPSHOT_DECODERS } from './snapshot-decoders.ts'
import { STATE_DECODERS } from './state-decoders.ts'
import { TEXT_DECODERS } from './text-decoders.ts'
import { WIRE_DECODERS } from './wire-decoders.ts'

export const DECODERS: readonly Decoder[] = [
  ...WIRE_DECODERS,
  ...STATE_DECODERS,
  ...LEVEL_DECODERS,
  ...SNAPSHOT_DECODERS,
  ...HISTORY_DECODERS,
  ...TEXT_DECODERS,
]

/** Exports that are named like decoders but parse no external input, or are tested elsewhere. */
const NO_DECODERS: Readonly<Record<string, string>> = {
  'src/machine/byte-reader.ts#ByteReader': 'the tool of decoders; each of its readers is in the table',
  'src/protocol/encoding/decoded.ts#decoded': 'makes the result of a decoder',
  'src/diagnostics/read-metrics.ts#readMetrics': 'reads counters of this process',
  'src/diagnostics/read-metrics.ts#readStore': 'reads counters of this process',
  'src/diagnostics/read-metrics.ts#readGatewayMetrics': 'reads counters of this process',
  'src/testing/workloads/list-transactions.ts#readList': 'asks a cluster for a list',
  'src/testing/workloads/bulk-operations.ts#readChunks': 'reads the chunks that a simulated store has encoded',
  'src/testing/workloads/padded-values.ts#decodeValue': 'reads what the simulation has written',
  'src/console/parts/filter-text.ts#parseTime': 'respells the text of a filter, which the gateway then parses',
  'src/console/parts/filter-text.ts#parseEventTypes': 'respells the text of a filter, which the gateway then parses',
  'src/console/parts/cluster/labels.ts#readLabels': 'reads a field of a dialog, and has a property test',
  'src/console/api/reads.ts#readData': 'asks a gateway, and hands its answer on',
  'src/console/views/data.ts#readKeyPage': 'requests a page from a gateway',
  'src/recipes/collection/queries.ts#readPage': 'requests records from a cluster',
  'src/recipes/collection/writes.ts#readKeys': 'requests keys from a cluster',
  'src/executor/timed-reader.ts#TimedReader': 'measures the time that reads take',
  'src/node/settings-reader.ts#SettingsReader': 'requests the settings from the placement driver',
  'src/machine-modules/activity.ts#readOwner': 'reads four integers from shared memory',
  'src/config/merge.ts#readObjectLayer': 'takes an object from the embedding application',
  'src/gateway/openapi/validated-body.ts#readDocument': 'passes the body to the document decoders',
  'src/chunks/binary-block.ts#readBlock': 'is asynchronous; see backup-blocks.slow.test.ts',
  'src/chunks/binary-block.ts#decodeBlock': 'is asynchronous; see backup-blocks.slow.test.ts',
  'src/chunks/gzip-member.ts#readMember': 'is asynchronous; see backup-blocks.slow.test.ts',
  'src/base/bytes.ts#utf8Decode': 'answers any bytes with text or undefined; all that hold text go through it',
  'src/config/read-text-file.ts#readTextFile': 'hands what it reads to decodeTextFile',
  'src/storage/kv-reads.ts#readPages': 'yields the pages of an engine',
  'src/storage/kv-reads.ts#readAll': 'collects the pages of an engine',
  'src/storage/integrity/unreadable-range.ts#readUntilCorrupt': 'iterates over an engine and decodes nothing',
  'src/storage/engines/level/read-verifier.ts#ReadVerifier': 'leaves decoding to checkTable',
  'src/storage/engines/level/undo/value-blocks.ts#readValues':
    'reads a file of this process, and verifies each block first',
  'src/observe/rpc-log/row.ts#readTime': 'one field of a row that readRow has found whole',
  'src/store/replica/stored-record.ts#readRecord': 'insists on what decodeRecord answers',
  'src/testing/check/history-check.ts#readsOfPage': 'makes reads of a page, which is no bytes',
  'src/testing/check/history-check.ts#readOfStaleRead': 'makes a read of a stale one',
}

const LOOKS_LIKE_A_DECODER =
  /^export (?:async )?(?:function ((?:decode|parse|read)\w*|check(?:Json|Msgpack)Shape|\w+FromPlain|\w+FromPathText|\w+[dD]ecode)\(|class (\w+(?:Reader|Parser|Decoder|Verifier)|Assembly|Query) )/gm

/** Returns the decoder-like exports that are neither covered nor exempt. */
export function missingDecoders({ sources }: Repository, decoders: readonly Decoder[]): string[] {
  const covered = new Set(decoders.flatMap(({ covers }) => covers))
  const missing: string[] = []
  for (const { path, text } of sources) {
    if (!path.startsWith('src/') && !path.startsWith('shard-map/')) continue
    for (const match of text.matchAll(LOOKS_LIKE_A_DECODER)) {
      const name = `${path}#${match[1] ?? match[2]}`
      if (!covered.has(name) && NO_DECODERS[name] === undefined) missing.push(name)
    }
  }
  return missing
}

/** Returns the covered names that no longer exist. */
export function vanishedDecoders({ sources }: Repository, decoders: readonly Decoder[]): string[] {
  const texts = new Map(sources.map(({ path, text }) => [path, text]))
  return decoders.flatMap(({ covers }) =>
    covers.filter((name) => {
      const [path = '', symbol = ''] = name.split('#')
      return !new RegExp(`^export (?:async )?(?:function|class) ${symbol}\\b`, 'm').test(texts.get(path) ?? '')
    }),
  )
}
