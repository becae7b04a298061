/** What a token may do with data. The gateway enforces it, and the console offers nothing that would be refused. */
import type { Access } from '../api/shapes.ts'

export function mayWrite({ role }: Access): boolean {
  return role !== 'read'
}

export function mayList({ prefixes }: Access, prefix: string): boolean {
  return prefixes.length === 0 || prefixes.some((allowed) => prefix.startsWith(allowed))
}
