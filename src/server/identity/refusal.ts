import type { Life, Whereabouts } from '../../protocol/index.ts'

/**
 * Why a process must not run as its store: what it says when it ends. The sentences name both processes, because people look for the one that they did not know of.
 */
export class IdentityRefusal extends Error {
  override readonly name = 'IdentityRefusal'
  /** STORE_LOCKED: the store runs elsewhere; STORE_MISMATCH: this data is not, or no longer, that of the store. */
  readonly code: 'STORE_LOCKED' | 'STORE_MISMATCH'

  constructor(code: 'STORE_LOCKED' | 'STORE_MISMATCH', message: string) {
    super(message)
    this.code = code
  }
}

const ONE_ID_EACH =
  'Stop one of them, or give this store an id of its own (store.id), or its cluster (cluster.id) where two clusters share a broker'

/** `other` is undefined where it cannot say who it is. */
export function runsAlready(self: Life, cluster: string, other: Life | undefined): IdentityRefusal {
  const who = other === undefined ? 'a process of an older release' : describe(other.whereabouts)
  const message = `store ${self.store} of cluster ${cluster} runs already: ${who}. This one, ${describe(self.whereabouts)}, ends without having taken part. ${ONE_ID_EACH}`
  return new IdentityRefusal('STORE_LOCKED', message)
}

/** Two processes met while both took part. */
export function prevailedOver(self: Life, cluster: string, other: Life): IdentityRefusal {
  const message = `two processes ran as store ${self.store} of cluster ${cluster}, and this one ends: ${describe(self.whereabouts)}. ${describe(other.whereabouts)} goes on. ${ONE_ID_EACH}`
  return new IdentityRefusal('STORE_LOCKED', message)
}

/** Others know of a later state of this very process: the machine was put back to an earlier moment while it ran. */
export function wasSetBack(self: Life): IdentityRefusal {
  const message =
    `store ${self.store} was put back to an earlier moment while it ran: ${describe(self.whereabouts)}. It has forgotten what it promised since, and ends. ` +
    'When it is started again, its replicas are made anew from the other stores'
  return new IdentityRefusal('STORE_MISMATCH', message)
}

/** The cluster went on without the store, and without whatever only this directory has. */
export function wasGivenUp(self: Life, { whereabouts }: Life): IdentityRefusal {
  const { host, directory } = self.whereabouts
  const message =
    `store ${self.store} was given up for lost at ${new Date(whereabouts.sinceMs).toISOString()}, and the cluster went on without it: ${directory} on ${host} stays as it is, and takes no part any more. ` +
    'To look for writes that are missing, see docs/operations/recovery.md. To use this machine again, start with an empty directory under a new store.id'
  return new IdentityRefusal('STORE_MISMATCH', message)
}

/** Why nothing that this directory holds may take part. `furthest` is how far the store had come. */
export function setBackBecause({ host, directory }: Whereabouts, furthest: Life): string {
  return `${directory} on ${host} is an older copy of the data of store ${furthest.store}, which went on after it was made, as ${describe(furthest.whereabouts)}`
}

function describe({ host, directory, pid, sinceMs }: Whereabouts): string {
  const data = directory === '' ? 'with its data in memory' : `with the data in ${directory}`
  return `process ${pid} on ${host}, since ${new Date(sinceMs).toISOString()}, ${data}`
}
