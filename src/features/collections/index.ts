/**
 * Collections over HTTP. The gateway runs the same collection code as a JavaScript client, so that callers in any
 * language keep the indexes and totals right. `POST /transact` does the same for records, counters and jobs together.
 *
 * `routes/` validates and authorises a request. `client.ts` then runs it on a `TextCollection`, whose calls go to the
 * gateway's router with the request's token, deadline and memory reservation.
 *
 * Invariants:
 * - A record is never serialised again. Its text is cut out of the request and spliced into the response.
 * - A request touches only keys under the names that its token covers, except that it reads the master of a partition. A
 *   reading route cannot write, not even the definition.
 * - The cached definitions are only predictions, which each write confirms; `text-collection.ts` has the rule for reads. Any
 *   gateway can serve any request.
 *
 * The routes are not available in `POST /calls`, whose only user is the JavaScript client, which runs collections itself.
 */

export { collectionRoutes } from './routes/definitions.ts'
