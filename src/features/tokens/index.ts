/**
 * Stored access tokens, behind `flotilla token`. Changing a token in `gateway.tokens` means editing every gateway's
 * configuration. A stored token is created and revoked once for the cluster.
 *
 * `routes.ts` generates the secret, returns it once, and commits its hash as the hidden cluster setting `tokens.NAME`.
 * The setting reaches the gateways as all settings do. The token ends when it expires or the setting is removed.
 * Checking tokens is on the path of every request, and so belongs to the gateway:
 * `src/gateway/middleware/authentication.ts`, with the record's format in `stored-tokens.ts`. A revocation also
 * raises a number that reaches a gateway before any later data does: `src/store/heartbeats/revocations.ts`.
 * It leaves the hash behind, so that the holder of the secret can be told why it is rejected.
 *
 * Invariants:
 * - The cluster never stores a secret, and no response contains a hash.
 * - A change is a compare-and-swap on the version of the settings, so two tokens never get one name.
 *
 * Failures:
 * - After a conflict or a lost reply, the route reads the settings again and repeats the change.
 * - A store that has not confirmed a change is listed as `unreached`. It accepts a revoked token only until it
 *   receives anything from a store that knows of the revocation.
 *
 * Tokens have no table of their own in group 1, which would need a new cluster format and a second way to reach
 * gateways.
 */

export { tokenRoutes } from './routes.ts'
