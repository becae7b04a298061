/** Starts one nats-server, or a full mesh of several, on loopback. */

import { waitUntilReady } from '../../src/subprocess/index.ts'
import type { Child, ChildProcesses } from './child-processes.ts'
import { isListening } from './host.ts'

/** Brokers do not advertise each other, so each client stays on the one that it was given. */
export async function startBrokers(
  children: ChildProcesses,
  program: string,
  ports: { readonly clients: readonly number[]; readonly routes: readonly number[] },
  directory: string,
): Promise<Child[]> {
  const routes = ports.routes.map((port) => `nats://127.0.0.1:${port}`)
  const brokers: Child[] = []
  for (const [i, port] of ports.clients.entries()) {
    const args = ['-a', '127.0.0.1', '-p', String(port)]
    if (routes.length > 1)
      args.push('--cluster_name', 'bench', '--cluster', `${routes[i]}`, '--routes', routes.join(','), '--no_advertise')
    brokers.push(children.start('nats-server', program, args, directory))
    await waitUntilReady(brokers, () => isListening(port))
  }
  return brokers
}
