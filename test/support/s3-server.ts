/** A real S3 server (SeaweedFS) on the loopback interface, with one bucket. It stops when its test ends. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { S3 } from '@aws-sdk/client-s3'
import { poll } from '../../tools/dev/cluster/poll.ts'
import { freePort } from '../../tools/dev/cluster/ports.ts'

const WEED = process.env.WEED_BIN ?? 'weed'
const WAIT_MS = 120_000
const SECRET = 'test-secret'
/** By access key. */
const PERMISSIONS = { writer: ['Admin', 'Read', 'List', 'Write'], reader: ['Read', 'List'] }

export const S3_SKIP = spawnSync(WEED, ['version']).status !== 0 && 'requires SeaweedFS: weed on PATH or in WEED_BIN'

/** The access key `reader` has the same secret as the one in `env`, and may not write. */
export async function startS3(t: TestContext) {
  const folder = mkdtempSync(path.join(tmpdir(), 'flotilla-s3-'))
  const identities = Object.entries(PERMISSIONS).map(([name, actions]) => ({
    name,
    actions,
    credentials: [{ accessKey: name, secretKey: SECRET }],
  }))
  writeFileSync(path.join(folder, 's3.json'), JSON.stringify({ identities }))
  const port = await freePort()
  const args = [
    ...[
      `-logdir=${folder}`,
      'server',
      `-dir=${folder}`,
      '-ip=127.0.0.1',
      '-ip.bind=127.0.0.1',
      '-master.telemetry=false',
    ],
    ...['-master.raftHashicorp', '-master.electionTimeout=1s', '-master.volumeSizeLimitMB=256'],
    ...['-volume.max=32', '-volume.minFreeSpace=0', `-filer.localSocket=${folder}/filer.sock`],
    ...['-s3', `-s3.port=${port}`, '-s3.port.iceberg=0', '-s3.config=s3.json', `-s3.localSocket=${folder}/s3.sock`],
  ]
  for (const service of ['master', 'volume', 'filer']) args.push(`-${service}.port=${await freePort()}`)
  for (const service of ['master', 'volume', 'filer', 's3']) args.push(`-${service}.port.grpc=${await freePort()}`)
  const env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: 'writer',
    AWS_SECRET_ACCESS_KEY: SECRET,
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  // The SDK reads these from the process, also when the CLI runs in it with its own variables.
  Object.assign(process.env, {
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  })
  const client = new S3({
    endpoint: env.AWS_ENDPOINT_URL,
    region: env.AWS_REGION,
    forcePathStyle: true,
    credentials: { accessKeyId: env.AWS_ACCESS_KEY_ID, secretAccessKey: SECRET },
  })
  let stop = async (): Promise<unknown> => undefined
  const restart = async (): Promise<void> => {
    await stop()
    const server = spawn(WEED, args, { cwd: folder, stdio: 'ignore', env: { PATH: process.env.PATH, HOME: folder } })
    const exited = once(server, 'exit')
    stop = () => {
      server.kill('SIGKILL')
      return exited
    }
    await poll('the S3 server stores objects', WAIT_MS, async () => {
      const probe = { Bucket: 'bucket', Key: 'probe' }
      await client.headBucket(probe).catch(() => client.createBucket(probe))
      await client.putObject({ ...probe, Body: 'x' })
      return await client.deleteObject(probe)
    })
  }
  t.after(async () => {
    await stop()
    client.destroy()
    rmSync(folder, { recursive: true, force: true })
  })
  await restart()
  return { env, url: 's3://bucket', client, restart, kill: () => stop() }
}
