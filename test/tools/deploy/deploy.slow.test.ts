/** Checks that the files in tools/deploy are valid, and use only existing settings, flags, paths and commands. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { loadConfig } from '../../../src/config/index.ts'
import { STORE_ENVIRONMENT } from '../../../tools/store-environment.ts'
import { run } from '../../support/cli/run.ts'
import { startHarness } from '../../support/gateway/harness.ts'
import { ROOT } from '../../support/places.ts'

const DEPLOY = path.join(ROOT, 'tools', 'deploy')
const NATS_SERVER = process.env.NATS_SERVER_BIN ?? '/usr/sbin/nats-server'

function read(name: string): string {
  return readFileSync(path.join(DEPLOY, name), 'utf8')
}

function skipWithout(program: string): string | false {
  return spawnSync(program, ['--version']).error === undefined ? false : `${program} is not here`
}

/** Checks a `flotilla` command line against the command's help. */
async function assertCommand(words: readonly string[]): Promise<void> {
  const command = words.filter((word) => /^[a-z-]+$/.test(word) && !word.startsWith('-'))
  const { exitCode, stdout } = await run([...command, '--help'])
  assert.equal(exitCode, 0, words.join(' '))
  for (const flag of words.filter((word) => word.startsWith('-')))
    assert(stdout.includes(flag), `${command.join(' ')} has no ${flag}`)
}

// biome-ignore lint/suspicious/noExplicitAny: a manifest of whatever shape.
type Manifest = any

function manifests(file = 'kubernetes.yaml'): Manifest[] {
  return parseAllDocuments(read(file)).map((document) => {
    assert.deepEqual(document.errors, [])
    return document.toJS()
  })
}

function manifest(kind: string, name = 'flotilla'): Manifest {
  const found = manifests().find((each) => each.kind === kind && each.metadata.name === name)
  assert(found !== undefined, `${kind} ${name} is missing`)
  return found
}

function assertValid(yaml: string, env: Record<string, string> = {}) {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-deploy-'))
  try {
    const file = path.join(directory, 'flotilla.yaml')
    writeFileSync(file, yaml)
    const loaded = loadConfig({ file, env })
    assert(loaded.ok, loaded.ok ? '' : loaded.errors.join('\n'))
    assert.deepEqual(loaded.warnings, [])
    return loaded
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

test('the configuration is valid, and its data directory matches the unit and the image', () => {
  const { config } = assertValid(read('flotilla.yaml'))
  assert.equal(config.store.dir, '/var/lib/flotilla')
  assert.match(read('flotilla.service'), /^StateDirectory=flotilla$/m)
  assert.match(read('Containerfile'), /^VOLUME \/var\/lib\/flotilla$/m)
})

test('the unit makes everything read-only but its state and optional mount points', () => {
  assert.deepEqual(read('flotilla.service').match(/^(ProtectSystem|Read\w+Paths|DynamicUser)=.*$/gm), [
    'ProtectSystem=strict',
    'ReadWritePaths=-/mnt -/srv',
  ])
})

test('the unit runs existing commands and allows time for a graceful stop', async () => {
  const unit = read('flotilla.service')
  const [line, ...others] = unit.match(/^Exec(?:Condition|Start\w*)=.*$/gm) ?? []
  const words = /^ExecStart=\/usr\/bin\/flotilla (.*)$/.exec(line ?? '')?.[1]?.split(' ') ?? []
  await assertCommand(words)
  assert(Number(/^TimeoutStopSec=(\d+)$/m.exec(unit)?.[1]) > 30, 'an orderly stop may take 30 s')
  // RestartPreventExitStatus applies only to the main process, so no other command may validate the configuration.
  assert.deepEqual(others, [])
  const { exitCode } = await run([...words.slice(0, -1), path.join(DEPLOY, 'nats.conf')])
  assert.equal(/^RestartPreventExitStatus=(\d+)$/m.exec(unit)?.[1], String(exitCode))
})

test('the unit and the image set the store environment', () => {
  for (const [name, value] of Object.entries(STORE_ENVIRONMENT)) {
    assert.match(read('flotilla.service'), new RegExp(`^Environment=${name}=${value}$`, 'm'))
    assert.match(read('Containerfile'), new RegExp(`^ENV .*\\b${name}=${value}\\b`, 'm'))
    assert(
      readFileSync(path.join(ROOT, 'docs/operations/deployment.md'), 'utf8').includes(`\`${name}=${value}\``),
      name,
    )
  }
})

test('the image keeps tracing packages and prunes development tools', () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-deploy-'))
  try {
    // npm reads only each package's manifest.
    const lock = JSON.parse(readFileSync(path.join(ROOT, 'package-lock.json'), 'utf8')) as { packages: object }
    const installed = Object.keys(lock.packages).map((folder) => path.join(folder, 'package.json'))
    for (const file of ['package-lock.json', ...installed])
      if (existsSync(path.join(ROOT, file))) cpSync(path.join(ROOT, file), path.join(directory, file))
    const steps = /^RUN npm run build && (.*)$/m.exec(read('Containerfile'))?.[1]?.split(' && ') ?? []
    assert.equal(steps.length, 2)
    for (const step of steps) {
      const [program = '', ...words] = step.replace('tools/deploy', DEPLOY).split(' ')
      const env = { ...process.env, npm_config_offline: 'true' }
      const { status, stderr } = spawnSync(program, words, { cwd: directory, encoding: 'utf8', env })
      assert.equal(status, 0, stderr)
    }
    const has = (name: string): boolean => existsSync(path.join(directory, 'node_modules', name))
    const { peerDependencies } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
    const tracing = Object.keys(peerDependencies).filter((name) => name.startsWith('@opentelemetry/'))
    assert.deepEqual([tracing.length, tracing.filter((name) => !has(name))], [4, []])
    assert.deepEqual([has('classic-level'), has('typescript'), has('esbuild')], [true, false, false])
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})

test('systemd accepts the units', { skip: skipWithout('systemd-analyze') }, () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'flotilla-deploy-'))
  try {
    const files = ['flotilla.service', 'flotilla-nats.service'].map((name) => {
      const file = path.join(directory, name)
      // systemd checks that the executable exists, and it may not be installed here.
      writeFileSync(file, read(name).replace(/(?<=^ExecStart=)\S+/m, process.execPath))
      return file
    })
    const checked = spawnSync('systemd-analyze', ['verify', '--man=no', ...files], { encoding: 'utf8' })
    const complaints = checked.stderr.split('\n').filter((line) => /flotilla(-nats)?\.service/.test(line))
    assert.deepEqual(complaints, [])
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
})

test('nats-server accepts the configuration, which grants the permissions that a store needs', {
  skip: skipWithout(NATS_SERVER),
}, () => {
  const checked = spawnSync(NATS_SERVER, ['-c', path.join(DEPLOY, 'nats.conf'), '-t'], { encoding: 'utf8' })
  assert.equal(checked.status, 0, checked.stderr)
  const { config } = assertValid(read('flotilla.yaml'))
  const conf = read('nats.conf')
  assert(conf.includes(`user: ${config.transport.user}`) && conf.includes(`password: ${config.transport.password}`))
  for (const what of ['publish', 'subscribe']) {
    const list = new RegExp(`${what}: \\[([^\\]]*)`).exec(conf)?.[1] ?? ''
    const forFeeds = what === 'publish' ? ['"shop.>"', '"$JS.API.STREAM.NAMES"', '"$JS.API.STREAM.INFO.*"'] : []
    assert.deepEqual(list.match(/"[^"]+"/g), [
      `"flotilla.${config.cluster.id}.>"`,
      '"flotilla.hello.>"',
      '"flotilla.hello"',
      ...forFeeds,
    ])
  }
})

test('the image references existing files and commands', async () => {
  const lines = read('Containerfile').replace(/\\\n/g, ' ').split('\n')
  const ignored = read('Containerfile.dockerignore').trim().split('\n')
  for (const line of lines.filter((line) => line.startsWith('COPY ') && !line.includes('--from='))) {
    for (const source of line.split(' ').slice(1, -1)) {
      assert(existsSync(path.join(ROOT, source)), `${source} does not exist`)
      assert(!ignored.includes(source), `${source} is ignored`)
    }
  }
  const words = (word: string): string[] =>
    JSON.parse(lines.find((line) => line.startsWith(`${word} [`))?.slice(word.length + 1) ?? '[]')
  assert.deepEqual(words('ENTRYPOINT'), ['node', '/app/dist/tools/flotilla.js'])
  const { bin, scripts } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  assert.equal(bin.flotilla, 'dist/tools/flotilla.js')
  await assertCommand(words('CMD'))
  for (const [, script] of read('Containerfile').matchAll(/npm run ([\w:]+)/g))
    assert(scripts[script ?? ''] !== undefined)
})

test('the StatefulSet gives each store a complete, distinct configuration', async () => {
  const { spec } = manifest('StatefulSet')
  const [container] = spec.template.spec.containers
  await assertCommand(container.args)
  const mount = container.volumeMounts.find((each: Manifest) => each.name === 'config')
  assert.equal(container.args[2], `${mount.mountPath}/flotilla.yaml`)
  const yaml = manifest('Secret').stringData['flotilla.yaml']
  const ids = new Set<string>()
  const founders = Array.from({ length: spec.replicas }, (_, ordinal) => `flotilla-${ordinal}`)
  for (const pod of founders) {
    const known: Record<string, string> = { POD_NAME: pod, POD_NAMESPACE: 'default', NODE_NAME: `node-of-${pod}` }
    const env: Record<string, string> = {}
    for (const { name, value, valueFrom } of container.env) {
      if (valueFrom !== undefined) assert(known[name] !== undefined, name)
      else env[name] = value.replace(/\$\((\w+)\)/g, (_: string, variable: string) => known[variable] ?? 'UNKNOWN')
    }
    const { config } = assertValid(yaml, env)
    assert.deepEqual(config.cluster.bootstrap.stores, founders)
    assert.equal(config.store.id, pod)
    assert.equal(new Set(config.transport.servers).size, 3, 'each broker has its own address')
    assert.equal(config.store.labels.host, `node-of-${pod}`)
    assert.equal(config.gateway.listen.text, '0.0.0.0:8080', 'port forwarding connects to loopback')
    assert.equal(config.gateway.advertise?.text, `${pod}.${spec.serviceName}.default.svc.cluster.local:8080`)
    const data = container.volumeMounts.find((each: Manifest) => each.name === 'data')
    assert(config.store.dir.startsWith(`${data.mountPath}/`))
    for (const file of [config.gateway.tls?.certFile, config.gateway.tls?.keyFile])
      assert(
        container.volumeMounts.some((each: Manifest) => file?.startsWith(`${each.mountPath}/`)),
        String(file),
      )
    ids.add(config.store.id)
  }
  assert.equal(ids.size, spec.replicas)
  // Services remove a terminating pod with a delay, and the preStop pause counts towards the grace period.
  const [pause, seconds] = container.lifecycle.preStop.exec.command
  assert.equal(pause, 'sleep')
  assert(Number(seconds) >= 5 && spec.template.spec.terminationGracePeriodSeconds > 30 + Number(seconds))
})

test('selectors, ports, probes and anti-affinity are consistent', async (t) => {
  const { spec, metadata } = manifest('StatefulSet')
  const { labels } = spec.template.metadata
  assert.deepEqual(labels, metadata.labels)
  assert.deepEqual(spec.selector.matchLabels, labels)
  const [affinity] = spec.template.spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution
  assert.equal(affinity.topologyKey, 'kubernetes.io/hostname')
  assert.deepEqual(affinity.labelSelector.matchLabels, labels)
  assert.deepEqual(spec.template.spec.topologySpreadConstraints[0].labelSelector.matchLabels, labels)
  assert.deepEqual(manifest('PodDisruptionBudget').spec.selector.matchLabels, labels)
  assert.equal(manifest('PodDisruptionBudget').spec.maxUnavailable, 1)
  const [container] = spec.template.spec.containers
  for (const service of [manifest('Service', spec.serviceName), manifest('Service', 'flotilla-gateway')]) {
    assert.deepEqual(service.spec.selector, labels)
    for (const { targetPort } of service.spec.ports)
      assert(container.ports.some((port: Manifest) => port.name === targetPort))
  }
  const h = await startHarness(t)
  const paths = [container.startupProbe, container.livenessProbe, container.readinessProbe].map((probe) => {
    assert.deepEqual([probe.httpGet.port, probe.httpGet.scheme], ['https', 'HTTPS'])
    return probe.httpGet.path
  })
  assert.deepEqual(paths, ['/livez', '/livez', '/readyz'])
  for (const probed of [...paths, spec.template.metadata.annotations['prometheus.io/path']])
    assert.notEqual((await h.ask(probed)).json().detail, 'there is no such route', probed)
  const volumes = [
    ...spec.template.spec.volumes.map((volume: Manifest) => volume.name),
    ...spec.volumeClaimTemplates.map((claim: Manifest) => claim.metadata.name),
  ]
  for (const { name } of container.volumeMounts) assert(volumes.includes(name), name)
})

test('the nightly backup runs a valid command against the gateway service', async () => {
  const job = manifests('kubernetes-backup.yaml').find(({ kind }) => kind === 'CronJob')
  const [container] = job.spec.jobTemplate.spec.template.spec.containers
  assert(job.spec.jobTemplate.spec.activeDeadlineSeconds < 24 * 3600, 'a job ends before the next is due')
  await assertCommand(container.args)
  const endpoint = new URL(container.env.find(({ name }: Manifest) => name === 'FLOTILLA_ENDPOINT').value)
  assert.equal(endpoint.protocol, 'https:')
  assert.equal(manifest('Service', endpoint.hostname.split('.')[0]).spec.ports[0].port, 443)
  assert.ok(
    read('kubernetes.yaml').includes(` ${endpoint.hostname.replace('$(namespace)', 'NAMESPACE')}.`),
    'the certificate has the name',
  )
  assert.equal(container.env[0].name, 'NAMESPACE')
  assert.deepEqual(job.spec.jobTemplate.spec.template.spec.volumes[1].secret.items, [{ key: 'ca.crt', path: 'ca.crt' }])
  assert.equal(container.image, manifest('StatefulSet').spec.template.spec.containers[0].image)
})

test('all pods meet the restricted Pod Security level, and use the image of this release', () => {
  const { version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'))
  const job = manifests('kubernetes-backup.yaml').find(({ kind }) => kind === 'CronJob').spec.jobTemplate
  assert(read('Containerfile').includes(`-t flotilla:${version} `))
  for (const workload of [manifest('StatefulSet'), job]) {
    const { securityContext: pod, containers, volumes } = workload.spec.template.spec
    assert.deepEqual(
      [pod.runAsNonRoot, pod.runAsUser > 0, pod.seccompProfile],
      [true, true, { type: 'RuntimeDefault' }],
    )
    for (const volume of volumes) assert(volume.secret ?? volume.emptyDir ?? volume.persistentVolumeClaim, volume.name)
    for (const { securityContext, image, imagePullPolicy } of containers) {
      assert.deepEqual(
        [securityContext.allowPrivilegeEscalation, securityContext.capabilities],
        [false, { drop: ['ALL'] }],
      )
      assert.deepEqual([image, imagePullPolicy], [`flotilla:${version}`, 'IfNotPresent'])
    }
  }
})

test('the README links to every file and folder beside it', () => {
  const linked = Array.from(read('README.md').matchAll(/\]\((\w[\w.-]*)[/)]/g), ([, name]) => name)
  assert.deepEqual(new Set(['README.md', ...linked]), new Set(readdirSync(DEPLOY)))
})
