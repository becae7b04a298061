/** A response type in which the fields that earlier releases omit are optional. */
export type Older<Document, Missing extends keyof Document> = Omit<Document, Missing> & Partial<Pick<Document, Missing>>
