/**
 * Rejects gateways of a release that this program does not support. Short commands ask for the release only after a
 * failure, which saves them a round trip.
 */
import { isUnsupportedRelease, OLDEST_RELEASE } from '../../src/base/index.ts'
import { CliError, EXIT } from './cli-error.ts'
import { printable } from './printable.ts'
import type { Session } from './session.ts'

const DIAGNOSIS_MS = 2_000

/** `release` completes "runs ...". */
export function unsupportedGateway({ endpoints }: Session, release = 'an earlier one'): CliError {
  const message = `the gateway at ${endpoints.join(',')} must run release ${OLDEST_RELEASE} or later, but runs ${printable(release)}`
  const hint = 'upgrade the cluster, and use the flotilla command of its own release until then'
  return new CliError(EXIT.failed, 'NOT_READY', message, [], hint, 'upgrade-required')
}

/** Returns the gateway's release. */
export async function requireSupportedGateway(session: Session, untilMs?: number): Promise<string> {
  const { version } = (await session.getJson<{ readonly version: string }>('/version', untilMs)).document
  if (isUnsupportedRelease(version)) throw unsupportedGateway(session, version)
  return version
}

/** Returns the error to report. An earlier gateway lacks routes, and an unsupported one also omits fields of responses. */
export async function explainFailure(session: Session, error: unknown): Promise<unknown> {
  if (!(error instanceof TypeError) && !(error instanceof CliError && error.code === 'ROUTE_NOT_FOUND')) return error
  return await requireSupportedGateway(session, session.context.clock.nowMs() + DIAGNOSIS_MS).then(
    (release) => (error instanceof CliError && release === OLDEST_RELEASE ? lacksCommand(session) : error),
    (cause: unknown) => (cause instanceof CliError && cause.reason === 'upgrade-required' ? cause : error),
  )
}

function lacksCommand({ endpoints }: Session): CliError {
  const message = `the gateway at ${endpoints.join(',')} runs release ${OLDEST_RELEASE}, which lacks this command`
  return new CliError(EXIT.failed, 'NOT_READY', message, [], 'upgrade that gateway', 'upgrade-required')
}
