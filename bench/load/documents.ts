/** Generates JSON documents of about 500 bytes, with repeated field names and random identifiers. */
import { SeededRandom } from '../../src/base/index.ts'

const SEED = 1
const DOCUMENT_BYTES_MIN = 256
const PLANS = ['free', 'starter', 'team', 'business', 'enterprise']
const REGIONS = ['eu-west', 'eu-north', 'us-east', 'us-west', 'ap-south']
const EPOCH_MS = Date.UTC(2024, 0)

export function generateDocuments(count: number): Buffer[] {
  const random = new SeededRandom(SEED)
  const id = (words: number): string => Array.from({ length: words }, () => random.below(2 ** 30).toString(36)).join('')
  const time = (): string => new Date(EPOCH_MS + 50 * random.below(2 ** 30)).toISOString()
  return Array.from({ length: count }, () => {
    const account = {
      id: id(4),
      email: `${id(2)}@example.com`,
      plan: PLANS[random.below(PLANS.length)],
      region: REGIONS[random.below(REGIONS.length)],
      createdAt: time(),
      settings: { language: 'en', newsletter: random.below(2) === 0, seats: 1 + random.below(200) },
      invoices: Array.from({ length: 1 + random.below(5) }, () => ({
        number: id(2),
        issuedAt: time(),
        amountCents: random.below(100_000),
        status: 'paid',
      })),
    }
    return Buffer.from(JSON.stringify(account))
  })
}

/** Returns `bytes` of consecutive documents, in ASCII. */
export function documentText(bytes: number): Buffer {
  return Buffer.concat(generateDocuments(Math.ceil(bytes / DOCUMENT_BYTES_MIN)), bytes)
}
