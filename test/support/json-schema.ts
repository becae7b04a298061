/** Validates values against the schemas of an OpenAPI document. Ajv's strict mode rejects unknown keywords. */
import { Ajv2020, type ErrorObject } from 'ajv/dist/2020.js'

type Schema = Readonly<Record<string, unknown>>

export class SchemaChecker {
  readonly #ajv = new Ajv2020({ allErrors: true, allowUnionTypes: true, keywords: ['components'] })
  readonly #schemas: Readonly<Record<string, Schema>>

  /** `schemas` is the document's `components.schemas`, which `$ref` values point into. */
  constructor(schemas: Readonly<Record<string, Schema>>) {
    this.#schemas = schemas
  }

  /** Returns the violations, or an empty list if the value is valid. */
  errors(schema: Schema, value: unknown): ErrorObject[] {
    const validate = this.#ajv.compile({ ...schema, components: { schemas: this.#schemas } })
    return validate(value) ? [] : (validate.errors ?? [])
  }
}
