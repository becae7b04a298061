/**
 * Wraps a wire to sign outgoing frames and verify incoming ones. `FrameTransport` uses it if a cluster key is
 * configured.
 */
import { AUTH_PREFIX_BYTES, type FrameAuthenticator } from './frame-authenticator.ts'
import type { Wire } from './wire.ts'

/** Preserves the order and the sharing of wires. `refused` is called for each frame that fails verification. */
export function authenticateWires(
  wires: readonly Wire[],
  authenticator: FrameAuthenticator,
  refused: () => void,
): Wire[] {
  const authenticated = new Map<Wire, Wire>()
  for (const wire of wires)
    if (!authenticated.has(wire)) authenticated.set(wire, new AuthenticatedWire(wire, authenticator, refused))
  return wires.map((wire) => authenticated.get(wire) ?? wire)
}

class AuthenticatedWire implements Wire {
  readonly flush: Wire['flush']
  readonly #wire: Wire
  readonly #authenticator: FrameAuthenticator
  readonly #refused: () => void

  constructor(wire: Wire, authenticator: FrameAuthenticator, refused: () => void) {
    this.flush = wire.flush?.bind(wire)
    this.#wire = wire
    this.#authenticator = authenticator
    this.#refused = refused
  }

  get isOpen(): boolean {
    return this.#wire.isOpen
  }

  get payloadBytesMax(): number {
    return this.#wire.payloadBytesMax - AUTH_PREFIX_BYTES
  }

  get bytesRead(): number | undefined {
    return this.#wire.bytesRead
  }

  publish(subject: string, bytes: Uint8Array): boolean {
    return this.#wire.publish(subject, this.#authenticator.sign(subject, bytes))
  }

  async reaches(subject: string, bytes: Uint8Array, statusSubject: string): Promise<boolean | undefined> {
    return await this.#wire.reaches?.(subject, this.#authenticator.sign(subject, bytes), statusSubject)
  }

  subscribe(subject: string, deliver: (bytes: Uint8Array) => void): void {
    this.#wire.subscribe(subject, (bytes) => {
      const frame = this.#authenticator.verify(subject, bytes)
      if (frame === undefined) this.#refused()
      else deliver(frame)
    })
  }

  watch(onChange: () => void): void {
    this.#wire.watch(onChange)
  }

  close(): Promise<void> {
    return this.#wire.close()
  }
}
