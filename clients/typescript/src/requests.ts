/** Builders for requests: ranges, operations and conditions of transactions. */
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

/** Which keys are meant beside the one that is named. */
export interface KeyRange {
  /** Every key that begins with the given one. */
  readonly prefix?: boolean;
  /** Every key from the given one on that is smaller than this. */
  readonly rangeEnd?: Bytes;
}

export type GetOptions = Omit<RangeRequest, "kind" | "key" | "rangeEnd">;
export type PutOptions = Omit<PutRequest, "kind" | "key" | "value">;
export type DeleteOptions = Omit<DeleteRangeRequest, "kind" | "key" | "rangeEnd">;

/** The first key of a range and its end, as requests have them. */
export function keysOf(key: Bytes, { prefix = false, rangeEnd }: KeyRange): { key: Bytes; rangeEnd: Bytes } {
  if (!prefix) return { key, rangeEnd: rangeEnd ?? "" };
  const first = bytesOf(key);
  return first.length === 0 ? { key: "\0", rangeEnd: "\0" } : { key: first, rangeEnd: prefixEnd(first) };
}

/** A copy of a key or a value as bytes. */
export function bytesOf(value: Bytes): Buffer {
  if (typeof value === "string" || value instanceof Uint8Array) return Buffer.from(value as Uint8Array);
  throw invalidArgument(`expected a text or a Uint8Array, not ${typeof value}`);
}

/** The first key behind all that begin with `prefix`; one zero byte if there is none. */
export function prefixEnd(prefix: Bytes): Buffer {
  const end = bytesOf(prefix);
  let length = end.length;
  while (length > 0 && end[length - 1] === 0xff) length -= 1;
  if (length === 0) return Buffer.alloc(1);
  end.writeUInt8(end.readUInt8(length - 1) + 1, length - 1);
  return end.subarray(0, length);
}

/** Operations of a transaction. */
export const op = {
  get: (key: Bytes, options: GetOptions & KeyRange = {}): RangeRequest => ({
    ...options,
    kind: "RangeRequest",
    ...keysOf(key, options),
  }),
  put: (key: Bytes, value: Bytes, options: PutOptions = {}): PutRequest => {
    // Only the type says that there is a value; without one, the empty value would be written.
    if ((value as unknown) === undefined) throw invalidArgument("PutRequest.value: there is none");
    return { ...options, kind: "PutRequest", key, value };
  },
  delete: (key: Bytes, options: DeleteOptions & KeyRange = {}): DeleteRangeRequest => ({
    ...options,
    kind: "DeleteRangeRequest",
    ...keysOf(key, options),
  }),
  txn: (txn: Txn): TxnRequest => ({
    kind: "TxnRequest",
    compare: txn.if ?? [],
    success: txn.then ?? [],
    failure: txn.else ?? [],
  }),
};

export type Operation = NonNullable<TxnRequest["success"]>[number];

/** If all conditions hold, the operations of `then` are carried out, otherwise those of `else`. */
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
  return (key, relation, operand, range = {}) => ({
    ...keysOf(key, range),
    result: RESULTS[relation],
    target,
    operand,
  });
}

/** Conditions of a transaction, such as `compare.version("a", "=", 0)`: the key does not exist. */
export const compare: {
  /** Number of puts since the key was created; 0 if it does not exist. */
  readonly version: Condition<Int>;
  /** Revision that created the key; 0 if it does not exist. */
  readonly createRevision: Condition<Int>;
  /** Revision of the last change; 0 if the key does not exist. */
  readonly modRevision: Condition<Int>;
  /** Lease that the key is attached to; 0 if there is none. */
  readonly lease: Condition<Int>;
  /** Does not hold for a key that does not exist. */
  readonly value: Condition<Bytes>;
} = {
  version: condition("VERSION"),
  createRevision: condition("CREATE"),
  modRevision: condition("MOD"),
  lease: condition("LEASE"),
  value: condition("VALUE"),
};
