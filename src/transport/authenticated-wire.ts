/**
 * Wraps a wire to sign outgoing frames and verify incoming ones. `FrameTransport` uses it if a cluster key is
 * configured.
 */
import { AUTH_PREFIX_BYTES, type FrameAuthenticator } from './frame-authenticator.ts'
import type { Wire } from './wire.ts'

/** Preserves the order and the sharing of wires. `refused` is called for each frame that fails verification. */
export function authenticateWires(wires: readonly Wire[], seal: FrameAuthenticator, refused: () => void): Wire[] {
  const sealed = new Map<Wire, Wire>()
  for (const wire of wires) if (!sealed.has(wire)) sealed.set(wire, new AuthenticatedWire(wire, seal, refused))
  return wires.map((wire) => sealed.get(wire) ?? wire)
}

class AuthenticatedWire implements Wire {
  readonly #wire: Wire
  readonly #authenticator: FrameAuthenticator
  readonly #refused: () => void

  constructor(wire: Wire, seal: FrameAuthenticator, refused: () => void) {
    this.#wire = wire
    this.#authenticator = seal
    this.#refused = refused
  }

  get isOpen(): boolean {
    return this.#wire.isOpen
  }

  get payloadBytesMax(): number {
    return this.#wire.payloadBytesMax - AUTH_PREFIX_BYTES
  }

  publish(subject: string, bytes: Uint8Array): boolean {
    return this.#wire.publish(subject, this.#authenticator.sign(subject, bytes))
  }

  async reaches(subject: string, bytes: Uint8Array, note: string): Promise<boolean | undefined> {
    return await this.#wire.reaches?.(subject, this.#authenticator.sign(subject, bytes), note)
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
