/** Encodes and decodes frame headers. */
import { decode, encode } from "./codec.js";
import { FRAMES, PROTOCOL, type Messages } from "./messages.js";
import { CodecError } from "./msgpack.js";

export const HEADER_BYTES = PROTOCOL.header_bytes;

const REQUEST_ID_AT = 4;
const DEADLINE_AT = 12;
export const DEADLINE_MS_MAX = 0xffff_ffff;

/** Builds a frame, with an optional message as its body. */
export function packFrame(type: number, requestId: number | bigint, name?: string, message?: object): Buffer {
  const frame = name === undefined ? Buffer.alloc(HEADER_BYTES) : encode(name, message ?? {}, HEADER_BYTES);
  frame[0] = PROTOCOL.magic;
  frame[1] = PROTOCOL.major;
  frame[2] = type;
  frame[3] = 0;
  address(frame, requestId, 0);
  return frame;
}

/** Writes the request id and deadline into a frame's header. */
export function address(frame: Buffer, requestId: number | bigint, deadlineMs: number): void {
  if (typeof requestId === "bigint") {
    frame.writeBigUInt64BE(requestId, REQUEST_ID_AT);
  } else {
    frame.writeUInt32BE(Math.floor(requestId / 2 ** 32), REQUEST_ID_AT);
    frame.writeUInt32BE(requestId % 2 ** 32, REQUEST_ID_AT + 4);
  }
  frame.writeUInt32BE(deadlineMs, DEADLINE_AT);
}

/** Returns a frame's type. Throws `CodecError` if it is not a valid native protocol frame. */
export function frameType(frame: Buffer): number {
  if (frame.length < HEADER_BYTES || frame[0] !== PROTOCOL.magic || frame[1] !== PROTOCOL.major) {
    throw new CodecError(`a frame begins with ${frame.toString("hex", 0, 2) || "nothing"}`);
  }
  return frame.readUInt8(2);
}

/** Returns a frame's request id. Values above 2^53 lose precision, but this client never uses ids that large. */
export function requestIdOf(frame: Buffer): number {
  return frame.readUInt32BE(REQUEST_ID_AT) * 2 ** 32 + frame.readUInt32BE(REQUEST_ID_AT + 4);
}

/** Builds the PONG frame that responds to a PING. */
export function pongTo(ping: Buffer): Buffer {
  return packFrame(FRAMES.PONG, ping.readBigUInt64BE(REQUEST_ID_AT));
}

/** Decodes the message in a frame's body. */
export function bodyOf<Name extends keyof Messages>(frame: Buffer, name: Name): Messages[Name] {
  return decode(name, frame, HEADER_BYTES) as unknown as Messages[Name];
}
