/** Mutants of the distribution of cluster settings and stored tokens. See `mutant.ts`. */
import type { Mutant } from './mutant.ts'

export const SETTINGS_MUTANTS: readonly Mutant[] = [
  {
    id: 'accept a stored token from an unconfirmed list',
    area: 'settings',
    file: 'src/gateway/middleware/authentication.ts',
    before: 'this.#isConfirmed || !this.#tokens.isStored(grant)',
    after: 'true',
    breaks: 'a restarted store accepts no revoked token',
  },
  {
    id: 'reject an unknown token without a current list',
    area: 'settings',
    file: 'src/gateway/middleware/authentication.ts',
    before: ' || (grant === undefined && !isCurrent)',
    after: '',
    breaks: 'a valid token never receives 401',
  },
  {
    id: 'share a read of the settings that began earlier',
    area: 'settings',
    file: 'src/server/settings-reader.ts',
    before: 'const earlier = [...this.#waiters]',
    after: 'const earlier = this.#waiters',
    breaks: 'a token that was just created never receives 401',
  },
  {
    id: 'omit stopped stores from the unreached ones',
    area: 'settings',
    file: 'src/placement/driver.ts',
    before: 'const ids = members.map(({ id }) => id)',
    after: 'const ids = members.map(({ id }) => id).filter((id) => this.#isLive(id))',
    breaks: 'a revocation names each store that has not confirmed it',
  },
  {
    id: 'acknowledge and ignore conflicting settings',
    area: 'settings',
    file: 'src/store/requests/request-handler.ts',
    before: 'settings.acceptPush(',
    after: 'settings.learn(',
    breaks: 'a store that has confirmed a revocation rejects the token',
  },
  {
    id: 'disclose data under unconfirmed settings',
    area: 'settings',
    file: 'src/server/dynamic-settings.ts',
    before: '!disclosesData(setting)',
    after: 'true',
    breaks: 'a withdrawn setting logs no keys and exports no traces',
  },
]
