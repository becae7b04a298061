/** File names and the size limit for downloaded and uploaded values. */

/** The absolute limit. A gateway with a lower one rejects the upload itself. */
export const VALUE_BYTES_MAX = 1024 * 1024

const NAME_CHARS_MAX = 100
/** Extensions of non-executable formats. Keys are untrusted, and must not produce an executable file name. */
const SAFE_EXTENSIONS = /\.(?:bmp|csv|gif|gz|jpe?g|json|log|md|pdf|png|txt|webp|ya?ml|zip)$/i

/** Derives a safe file name from the last segment of a key. */
export function fileNameOf(keyText: string): string {
  const last = keyText.split('/').filter(Boolean).at(-1) ?? ''
  const name = last
    .replaceAll(/[^\p{L}\p{N}._-]+/gu, '_')
    .replace(/^[._-]+/, '')
    .slice(-NAME_CHARS_MAX)
  if (name === '') return 'value.bin'
  return SAFE_EXTENSIONS.test(name) ? name : `${name}.bin`
}
