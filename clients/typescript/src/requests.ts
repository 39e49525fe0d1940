/** Helpers for building key ranges, transaction operations and transaction conditions. */
import { flag, only, required } from "./arguments.js";
import { fieldsOf } from "./codec.js";
import { invalidArgument } from "./errors.js";
import type {
  Compare,
  CompareResult,
  CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from "./messages.js";
import type { Bytes, Int } from "./schema.js";

/** Options that expand a single key into a key range. */
export interface KeyRange {
  /** If true, selects all keys that have the given key as a prefix. */
  readonly prefix?: boolean;
  /** Selects the keys from the given key up to, but not including, this one. */
  readonly rangeEnd?: Bytes;
}

export type GetOptions = Omit<RangeRequest, "kind" | "key" | "rangeEnd">;
export type PutOptions = Omit<PutRequest, "kind" | "key" | "value">;
export type DeleteOptions = Omit<DeleteRangeRequest, "kind" | "key" | "rangeEnd">;

export const KEY_RANGE = ["prefix", "rangeEnd"] as const;
export const GET_OPTIONS = fieldsOf("RangeRequest", "key", "rangeEnd");
export const RANGE_OPTIONS = [...KEY_RANGE, ...GET_OPTIONS];
export const PUT_OPTIONS = fieldsOf("PutRequest", "key", "value");
export const DELETE_OPTIONS = [...KEY_RANGE, ...fieldsOf("DeleteRangeRequest", "key", "rangeEnd")];

/** Returns the fields of a request: the key, the range end that `options` select, and the remaining options. */
export function withKeys<Options extends KeyRange>(
  key: Bytes,
  { prefix, rangeEnd, ...rest }: Options,
): Omit<Options, keyof KeyRange> & { key: Bytes; rangeEnd: Bytes } {
  if (!flag("prefix", prefix)) return { ...rest, key, rangeEnd: rangeEnd ?? "" };
  if (rangeEnd !== undefined) throw invalidArgument("prefix and rangeEnd select different keys; pass only one of them");
  const first = bytesOf(key);
  if (first.length === 0) return { ...rest, key: "\0", rangeEnd: "\0" };
  return { ...rest, key: first, rangeEnd: prefixEnd(first) };
}

/** Copies a key or value into a new buffer. */
export function bytesOf(value: Bytes): Buffer {
  if (typeof value === "string" || value instanceof Uint8Array) return Buffer.from(value as Uint8Array);
  throw invalidArgument(`expected a text or a Uint8Array, not ${typeof value}`);
}

/**
 * Returns the range end that covers all keys beginning with `prefix`, or a single zero byte if the range has no upper
 * bound.
 */
export function prefixEnd(prefix: Bytes): Buffer {
  const end = bytesOf(prefix);
  let length = end.length;
  while (length > 0 && end[length - 1] === 0xff) length -= 1;
  if (length === 0) return Buffer.alloc(1);
  end.writeUInt8(end.readUInt8(length - 1) + 1, length - 1);
  return end.subarray(0, length);
}

/** Builders for transaction operations. */
export const op = {
  get: (key: Bytes, options: GetOptions & KeyRange = {}): RangeRequest => ({
    kind: "RangeRequest",
    ...withKeys(key, only("op.get", options, RANGE_OPTIONS)),
  }),
  put: (key: Bytes, value: Bytes, options: PutOptions = {}): PutRequest => ({
    ...only("op.put", options, PUT_OPTIONS),
    kind: "PutRequest",
    key,
    value: required("PutRequest.value", value),
  }),
  delete: (key: Bytes, options: DeleteOptions & KeyRange = {}): DeleteRangeRequest => ({
    kind: "DeleteRangeRequest",
    ...withKeys(key, only("op.delete", options, DELETE_OPTIONS)),
  }),
  txn: (txn: Txn): TxnRequest => ({
    kind: "TxnRequest",
    compare: only("txn", txn, ["if", "then", "else"]).if ?? [],
    success: txn.then ?? [],
    failure: txn.else ?? [],
  }),
};

export type Operation = NonNullable<TxnRequest["success"]>[number];

/** A transaction. If all conditions are true, the `then` operations run. Otherwise, the `else` operations run. */
export interface Txn {
  readonly if?: readonly Compare[];
  readonly then?: readonly Operation[];
  readonly else?: readonly Operation[];
}

export type Relation = "=" | "!=" | ">" | "<";

const RESULTS: Readonly<Record<Relation, CompareResult>> = {
  "=": "EQUAL",
  "!=": "NOT_EQUAL",
  ">": "GREATER",
  "<": "LESS",
};

type Condition<Operand> = (key: Bytes, relation: Relation, operand: Operand, range?: KeyRange) => Compare;

function condition(target: CompareTarget): Condition<Int | Bytes> {
  return (key, relation, operand, range = {}) => {
    if (!Object.hasOwn(RESULTS, relation)) {
      throw invalidArgument(`compare: unknown relation "${relation}"; use ${Object.keys(RESULTS).join(", ")}`);
    }
    const isNumber = typeof required("compare: the operand", operand) === "number" || typeof operand === "bigint";
    if (isNumber === (target === "VALUE")) {
      const expected = isNumber ? "a text or a Uint8Array" : "a number or a bigint";
      throw invalidArgument(`compare: expected ${expected} as the operand, not ${typeof operand}`);
    }
    return { ...withKeys(key, only("compare", range, KEY_RANGE)), result: RESULTS[relation], target, operand };
  };
}

/**
 * Builders for transaction conditions. For example, `compare.version("a", "=", 0)` is true if the key does not exist.
 */
export const compare: {
  /** Compares the key's version, which is the number of puts since its creation, or 0 if it does not exist. */
  readonly version: Condition<Int>;
  /** Compares the revision at which the key was created. The revision is 0 if the key does not exist. */
  readonly createRevision: Condition<Int>;
  /** Compares the revision at which the key was last modified. The revision is 0 if the key does not exist. */
  readonly modRevision: Condition<Int>;
  /** Compares the id of the key's lease. The id is 0 if the key has no lease. */
  readonly lease: Condition<Int>;
  /** Compares the key's value. The condition is always false if the key does not exist. */
  readonly value: Condition<Bytes>;
} = {
  version: condition("VERSION"),
  createRevision: condition("CREATE"),
  modRevision: condition("MOD"),
  lease: condition("LEASE"),
  value: condition("VALUE"),
};
