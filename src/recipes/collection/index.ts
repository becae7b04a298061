/** What the CLI needs to find and maintain collections from their stored definitions. */
export { Collection } from './collection.ts'
export { isSameIndex } from './declarations.ts'
export { parseDefinition } from './definition.ts'
export { typeOfWrapper } from './field-types.ts'
export { DEFINITION, type Index, possibleOwners, RECORDS, RESERVED } from './layout.ts'
export { DEPTH_MAX, fieldOf, isTooDeep, parseRecord } from './record-json.ts'
export { TextCollection, type TextWriteOptions } from './text-collection.ts'
export type { CheckResult, Progress } from './types.ts'
