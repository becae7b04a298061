/** Mutants of the isolation between access tokens. */
import type { Mutant } from './mutant.ts'

export const TENANT_MUTANTS: readonly Mutant[] = [
  {
    id: 'let one token use a whole limit',
    area: 'tenants',
    file: 'src/base/shares.ts',
    before: 'tokenName === undefined ? this.#total < limit',
    after: 'true ? this.#total < limit',
    breaks: 'a token leaves part of each limit to the others',
  },
  {
    id: 'exempt every backup snapshot from the share',
    area: 'tenants',
    file: 'src/store/read-snapshots/view-limits.ts',
    before: 'backups < backupViewsReserved',
    after: 'true',
    breaks: 'the backup flag does not let a token take all snapshots',
  },
  {
    id: 'queue commands without their token',
    area: 'tenants',
    file: 'src/router/execute.ts',
    before: 'tokenName: this.#options.tokenName,',
    after: '',
    breaks: 'the waiters of one token do not fill the queues of a store',
  },
  {
    id: 'wait for memory behind another token',
    area: 'tenants',
    file: 'src/base/memory-pool.ts',
    before: 'if (tokenName !== next.tokenName)',
    after: 'if (false)',
    breaks: 'a request within its share passes the waiters of other tokens',
  },
  {
    id: 'trust the renewal flag on any route',
    area: 'tenants',
    file: 'src/gateway/routes/calls/call-adapter.ts',
    before: 'body.length > BODY_BYTES_MAX) return false',
    after: 'body.length > BODY_BYTES_MAX) return true',
    breaks: 'only renewals use the capacity reserved for them',
  },
  {
    id: 'show every metric label to a tenant',
    area: 'tenants',
    file: 'src/gateway/routes/diagnostics/process.ts',
    before: 'PUBLIC_LABELS.has(label)',
    after: 'true',
    breaks: 'the metrics of a tenant omit other ranges and backup locations',
  },
  {
    id: 'show the text of findings to a tenant',
    area: 'tenants',
    file: 'src/gateway/routes/diagnostics/process.ts',
    before: '.map(tenantFinding)',
    after: '',
    breaks: 'the health summary of a tenant omits backup locations',
  },
]
