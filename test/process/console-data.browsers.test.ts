/** Edits keys, records and jobs on the Data page in a real browser. Screenshots go to `.artifacts/console`. */
import { describe } from 'node:test'
import { CHROMIUM_ABSENT, findChromium } from '../support/browser.ts'
import { consoleStory } from '../support/gateway/console-story.ts'
import { collectionSteps } from './console/collection-steps.ts'
import { conflictSteps } from './console/conflict-steps.ts'
import { editingSteps } from './console/editing-steps.ts'
import { listingSteps } from './console/listing-steps.ts'
import { partitionSteps } from './console/partition-steps.ts'
import { placeSteps } from './console/place-steps.ts'
import { queueSteps } from './console/queue-steps.ts'

const CHROMIUM = findChromium()
if (CHROMIUM === undefined) console.log(CHROMIUM_ABSENT)

describe('the console’s Data page', { skip: CHROMIUM === undefined ? CHROMIUM_ABSENT : false }, () => {
  const story = consoleStory({ shards: 2 })
  editingSteps(story)
  listingSteps(story)
  collectionSteps(story)
  queueSteps(story)
  placeSteps(story)
  conflictSteps(story)
  partitionSteps(story)
})
