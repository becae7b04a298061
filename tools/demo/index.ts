/** A local three-store cluster for trying out Flotilla. */
export { type DemoOptions, runDemo } from './demo.ts'
