/** Encodes and decodes messages. The codec is driven by the schema, so new message types require no code changes. */
import { ENUMS, MESSAGES } from "./messages.js";
import { CodecError, Reader, Writer } from "./msgpack.js";
import type { FieldType } from "./schema.js";

/** Maximum nesting depth when decoding. By default, a server allows 32 levels of nested transactions. */
const DEPTH_MAX = 200;
const INT64_MAX = 2n ** 63n - 1n;

type Fields = Record<string, unknown>;

interface Coder {
  write(writer: Writer, value: unknown): void;
  read(reader: Reader, depth: number): unknown;
}

interface FieldCoder {
  readonly name: string;
  readonly coder: Coder;
  readonly isRequired: boolean;
  /** The value to use if the field is omitted. */
  readonly fallback: unknown;
}

const int: Coder = {
  write(writer, value) {
    if (typeof value !== "number" && typeof value !== "bigint") throw mismatch("an integer", value);
    if (value > INT64_MAX) throw new CodecError(`${value} is no signed 64-bit number`);
    writer.int(value);
  },
  read(reader) {
    const value = reader.int();
    if (value > INT64_MAX) throw new CodecError(`${value} is no signed 64-bit number`);
    return value;
  },
};

const uint: Coder = {
  write(writer, value) {
    if (typeof value !== "number" && typeof value !== "bigint") throw mismatch("an integer", value);
    if (value < 0) throw new CodecError(`${value} is negative`);
    writer.int(value);
  },
  read(reader) {
    const value = reader.int();
    if (value < 0n) throw new CodecError(`${value} is negative`);
    return value;
  },
};

const bool: Coder = {
  write(writer, value) {
    if (typeof value !== "boolean") throw mismatch("true or false", value);
    writer.bool(value);
  },
  read: (reader) => reader.bool(),
};

const str: Coder = {
  write(writer, value) {
    if (typeof value !== "string") throw mismatch("a text", value);
    writer.text(value);
  },
  read: (reader) => reader.text(),
};

const bin: Coder = {
  write(writer, value) {
    if (typeof value === "string") writer.text(value, true);
    else if (value instanceof Uint8Array) writer.bytes(value);
    else throw mismatch("a text or a Uint8Array", value);
  },
  read: (reader) => reader.bytes(),
};

const scalars = { int, uint, bool, str, bin };

function enumeration(name: string): Coder {
  const values = new Map(Object.entries(ENUMS[name] ?? {}));
  const names = new Map([...values].map(([text, number]) => [BigInt(number), text]));
  return {
    write(writer, value) {
      const number = values.get(value as string);
      if (number === undefined) throw mismatch(`one of ${[...values.keys()].join(", ")}`, value);
      writer.int(number);
    },
    // Unknown values from newer protocol versions are returned as numeric strings.
    read(reader) {
      const number = reader.int();
      return names.get(number) ?? String(number);
    },
  };
}

function array(element: Coder): Coder {
  return {
    write(writer, value) {
      if (!Array.isArray(value)) throw mismatch("an array", value);
      writer.array(value.length);
      for (const each of value) element.write(writer, each);
    },
    read(reader, depth) {
      const found: unknown[] = [];
      for (let left = reader.array(); left > 0; left--) found.push(element.read(reader, depth));
      return found;
    },
  };
}

function nullable(coder: Coder): Coder {
  return {
    write(writer, value) {
      if (value === null) writer.nil();
      else coder.write(writer, value);
    },
    read: (reader, depth) => (reader.takeNil() ? null : coder.read(reader, depth)),
  };
}

/** Encodes and decodes a comparison operand, which is either an integer or a byte string. */
const operand: Coder = {
  write(writer, value) {
    (typeof value === "number" || typeof value === "bigint" ? int : bin).write(writer, value);
  },
  read(reader) {
    const first = reader.peek();
    return first >= 0xc4 && first <= 0xc6 ? reader.bytes() : int.read(reader, 0);
  },
};

function oneOf(types: readonly FieldType[]): Coder {
  const names = types.flatMap((type) => (typeof type === "object" && "message" in type ? [type.message] : []));
  return names.length === 0 ? operand : new Union(names);
}

function coderOf(type: FieldType): Coder {
  if (typeof type === "string") return scalars[type];
  if ("enum" in type) return enumeration(type.enum);
  if ("array" in type) return array(coderOf(type.array));
  if ("nullable" in type) return nullable(coderOf(type.nullable));
  if ("one_of" in type) return oneOf(type.one_of);
  return messageCoder(type.message);
}

class MessageCoder implements Coder {
  readonly #name: string;
  readonly #tag: number | null;
  readonly #names: ReadonlySet<string>;
  #fields: readonly FieldCoder[] | undefined;

  constructor(name: string) {
    this.#name = name;
    this.#tag = MESSAGES[name]?.tag ?? null;
    this.#names = new Set([...(this.#tag === null ? [] : ["kind"]), ...fieldsOf(name)]);
  }

  /** The field coders. They are created lazily because message types can be recursive. */
  get #all(): readonly FieldCoder[] {
    this.#fields ??= (MESSAGES[this.#name]?.fields ?? []).map(([name, type, fallback]) => {
      const coder = coderOf(type);
      return { name, coder, isRequired: fallback === undefined, fallback: defaultOf(type, fallback) };
    });
    return this.#fields;
  }

  write(writer: Writer, value: unknown): void {
    if (typeof value !== "object" || value === null) throw mismatch(this.#name, value);
    const fields = this.#all;
    for (const name of Object.keys(value)) {
      if (!this.#names.has(name)) throw new CodecError(`unknown field "${name}"; use ${[...this.#names].join(", ")}`);
    }
    writer.array(fields.length + (this.#tag === null ? 0 : 1));
    if (this.#tag !== null) writer.int(this.#tag);
    for (const field of fields) {
      const given = (value as Fields)[field.name] ?? field.fallback;
      try {
        field.coder.write(writer, given);
      } catch (error) {
        if (error instanceof CodecError) error.message = `${field.name}: ${error.message}`;
        throw error;
      }
    }
  }

  read(reader: Reader, depth: number): Fields {
    if (depth > DEPTH_MAX) throw new CodecError("it is nested too deep");
    let length = reader.array();
    const found: Fields = {};
    if (this.#tag !== null) {
      if (length === 0 || reader.int() !== BigInt(this.#tag)) throw new CodecError(`expected ${this.#name}`);
      length -= 1;
      found["kind"] = this.#name;
    }
    for (const field of this.#all) {
      if (length > 0) {
        found[field.name] = field.coder.read(reader, depth + 1);
        length -= 1;
      } else if (field.isRequired) throw new CodecError(`${this.#name} has no ${field.name}`);
      else found[field.name] = field.fallback;
    }
    for (; length > 0; length--) reader.skip();
    return found;
  }
}

/** Encodes and decodes a field that can hold one of several tagged message types. */
class Union implements Coder {
  readonly #names: ReadonlySet<string>;

  constructor(names: readonly string[]) {
    this.#names = new Set(names);
  }

  write(writer: Writer, value: unknown): void {
    const kind = (value as { kind?: string } | null | undefined)?.kind;
    if (kind === undefined || !this.#names.has(kind)) throw mismatch([...this.#names].join(" or "), kind);
    messageCoder(kind).write(writer, value);
  }

  read(reader: Reader, depth: number): unknown {
    const tag = reader.peekTag();
    const name = tagNames.get(Number(tag)) ?? "";
    if (!this.#names.has(name)) {
      throw new CodecError(`a message ${tag} where only ${[...this.#names].join(", ")} can be`);
    }
    return messageCoder(name).read(reader, depth);
  }
}

const coders = new Map<string, MessageCoder>();
const tagNames = new Map(Object.entries(MESSAGES).map(([name, { tag }]) => [tag, name]));
const writer = new Writer();

function messageCoder(name: string): MessageCoder {
  let coder = coders.get(name);
  if (coder === undefined) {
    coder = new MessageCoder(name);
    coders.set(name, coder);
  }
  return coder;
}

/** Returns the names of a message's fields, except for the given ones. */
export function fieldsOf(message: string, ...except: readonly string[]): string[] {
  return (MESSAGES[message]?.fields ?? []).map(([name]) => name).filter((name) => !except.includes(name));
}

/** Converts a default value from the schema to the client's representation. */
function defaultOf(type: FieldType, fallback: unknown): unknown {
  if (fallback === undefined || fallback === null) return fallback;
  if (type === "bin") return Buffer.alloc(0);
  if (type === "int" || type === "uint") return BigInt(fallback as number);
  if (typeof type === "object" && "one_of" in type) return BigInt(fallback as number);
  if (typeof type === "object" && "array" in type) {
    return Object.freeze((fallback as unknown[]).map((each) => defaultOf(type.array, each)));
  }
  if (typeof type === "object" && "enum" in type) {
    return Object.entries(ENUMS[type.enum] ?? {}).find(([, value]) => value === fallback)?.[0];
  }
  return fallback;
}

function mismatch(expected: string, value: unknown): CodecError {
  return new CodecError(`expected ${expected}, not ${value === null ? "null" : typeof value}`);
}

/** Encodes a message, reserving `headerBytes` bytes at the start of the buffer. */
export function encode(name: string, message: object, headerBytes = 0): Buffer {
  writer.begin(headerBytes);
  messageCoder(name).write(writer, message);
  return writer.finish();
}

/** Decodes the message at offset `start` in `buffer`. Throws `CodecError` if it is malformed or has the wrong type. */
export function decode(name: string, buffer: Buffer, start = 0): Record<string, unknown> {
  const reader = new Reader(buffer, start);
  const message = messageCoder(name).read(reader, 0);
  if (!reader.isAtEnd) throw new CodecError(`there are bytes behind ${name}`);
  return message;
}
