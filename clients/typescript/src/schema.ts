/** The basic types that describe messages. They are used by src/messages.ts, which is generated from the schema. */

/** A byte string argument. Strings are encoded as UTF-8. */
export type Bytes = string | Uint8Array;

/** A 64-bit integer argument. The client accepts either type, but always returns `bigint`. */
export type Int = number | bigint;

export type FieldType =
  | "int"
  | "uint"
  | "bool"
  | "str"
  | "bin"
  | { readonly message: string }
  | { readonly enum: string }
  | { readonly array: FieldType }
  | { readonly nullable: FieldType }
  | { readonly one_of: readonly FieldType[] };

/** A field's name, type and default value. A field without a default is required. */
export type FieldSchema = readonly [name: string, type: FieldType, fallback?: unknown];

export interface MessageSchema {
  /** The message tag, or null for messages that only appear nested in other messages. */
  readonly tag: number | null;
  readonly fields: readonly FieldSchema[];
}
