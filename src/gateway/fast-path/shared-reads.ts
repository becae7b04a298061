/**
 * For each read of an accepted socket Node allocates 64 KiB, gives most of it back, and passes the rest through a stream. Its option `onread` saves that, but servers do
 * not offer it. So the connection moves to a new socket that has the option, by its handle, the way Node passes connections to child processes. This file alone knows of handles.
 */
import { Socket, type SocketConstructorOpts } from 'node:net'

const READ_BUFFER = Buffer.allocUnsafeSlow(64 * 1024)

/** A socket that emits `data` for the same plain TCP connection. `accepted` must not have begun to read; it stays in its server's count until the connection closes. */
export function withSharedReads(accepted: Socket): Socket {
  const owner = accepted as Socket & { _handle: unknown }
  const onread = {
    buffer: READ_BUFFER,
    callback: (count: number): boolean => {
      const bytes = Buffer.allocUnsafe(count)
      READ_BUFFER.copy(bytes, 0, 0, count)
      socket.emit('data', bytes)
      return true
    },
  }
  const socket = new Socket({ handle: owner._handle, allowHalfOpen: true, onread } as SocketConstructorOpts)
  owner._handle = null
  return socket.once('close', () => accepted.destroy())
}
