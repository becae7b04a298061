/** A document of the gateway as a store of an earlier release may give it: without these members. */
export type Older<Document, Missing extends keyof Document> = Omit<Document, Missing> & Partial<Pick<Document, Missing>>
