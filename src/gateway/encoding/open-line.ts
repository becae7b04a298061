/**
 * Ends each write of a finite NDJSON stream in mid-line. Over HTTP/1.0, which nginx uses for upstreams by default, a
 * broken connection looks like the end of the body, so only an incomplete line shows that a stream was cut.
 */
export class OpenLine {
  /** The end of the last line. It must precede whatever ends the stream. */
  withheld = '';

  /** A line parses without its line break, so the closing brace is withheld too. */
  *chunks(chunks: Iterable<string>): Generator<string> {
    for (const chunk of chunks) {
      const text = this.withheld + chunk
      this.withheld = ['}\n', '}'].find((end) => text.endsWith(end)) ?? ''
      if (text !== this.withheld) yield text.slice(0, text.length - this.withheld.length)
    }
  }
}
