/** A digest of the sources. `npm run build` replaces this module, so that the id is part of the code that it names. */
export const BUILD_ID: string = 'source'
