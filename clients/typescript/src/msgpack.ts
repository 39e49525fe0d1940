/**
 * The subset of MessagePack that the protocol uses: arrays, integers, byte strings, text strings, booleans and nil.
 * docs/internals/serving.md explains why the client does not use a library.
 */

const INT64_MIN = -(2n ** 63n);
const UINT64_MAX = 2n ** 64n - 1n;
/**
 * Values are copied out of frames larger than this, so that retaining a value does not keep the whole frame in memory.
 */
const SHARED_BYTES_MAX = 16_384;
const BUFFER_BYTES_KEPT = 1 << 20;

/** Thrown when a value cannot be encoded, or when the input is not a valid protocol message. */
export class CodecError extends Error {
  override readonly name = "CodecError";
}

/** Encodes values into a growable buffer. */
export class Writer {
  #buffer = Buffer.allocUnsafe(4096);
  #size = 0;

  /** Resets the writer, reserving `size` bytes for a header. */
  begin(size: number): void {
    if (this.#buffer.length > BUFFER_BYTES_KEPT) this.#buffer = Buffer.allocUnsafe(4096);
    this.#size = size;
  }

  /** Returns a copy of the data written since `begin` was called. */
  finish(): Buffer {
    return Buffer.from(this.#buffer.subarray(0, this.#size));
  }

  array(length: number): void {
    if (length < 16) this.#byte(0x90 | length);
    else this.#head(length, 0xdc, 0xdd);
  }

  nil(): void {
    this.#byte(0xc0);
  }

  bool(value: boolean): void {
    this.#byte(value ? 0xc3 : 0xc2);
  }

  int(value: number | bigint): void {
    if (typeof value === "number") {
      if (!Number.isSafeInteger(value)) throw new CodecError(`${value} is no exact integer: use a bigint`);
      this.#number(value);
    } else if (value >= -0x8000_0000n && value <= 0xffff_ffffn) {
      this.#number(Number(value));
    } else {
      this.#wide(value);
    }
  }

  bytes(value: Uint8Array): void {
    const length = value.length;
    if (length < 256) this.#pair(0xc4, length);
    else this.#head(length, 0xc5, 0xc6);
    this.#reserve(length);
    this.#buffer.set(value, this.#size);
    this.#size += length;
  }

  /** Writes a UTF-8 string in MessagePack's str format, or in its bin format if `asBytes` is true. */
  text(value: string, asBytes = false): void {
    if (!value.isWellFormed()) throw new CodecError("the text has half of a surrogate pair");
    const length = Buffer.byteLength(value);
    if (asBytes) {
      if (length < 256) this.#pair(0xc4, length);
      else this.#head(length, 0xc5, 0xc6);
    } else if (length < 32) this.#byte(0xa0 | length);
    else if (length < 256) this.#pair(0xd9, length);
    else this.#head(length, 0xda, 0xdb);
    this.#reserve(length);
    this.#buffer.write(value, this.#size);
    this.#size += length;
  }

  #number(value: number): void {
    if (value >= 0) {
      if (value < 128) this.#byte(value);
      else if (value < 256) this.#pair(0xcc, value);
      else if (value <= 0xffff_ffff) this.#head(value, 0xcd, 0xce);
      else this.#wide(BigInt(value));
    } else if (value >= -32) this.#byte(value & 0xff);
    else if (value >= -128) this.#pair(0xd0, value & 0xff);
    else if (value >= -0x8000) {
      this.#byte(0xd1);
      this.#reserve(2);
      this.#size = this.#buffer.writeInt16BE(value, this.#size);
    } else if (value >= -0x8000_0000) {
      this.#byte(0xd2);
      this.#reserve(4);
      this.#size = this.#buffer.writeInt32BE(value, this.#size);
    } else this.#wide(BigInt(value));
  }

  #wide(value: bigint): void {
    if (value < INT64_MIN || value > UINT64_MAX) throw new CodecError(`${value} has more than 64 bits`);
    this.#byte(value < 0n ? 0xd3 : 0xcf);
    this.#reserve(8);
    this.#size =
      value < 0n ? this.#buffer.writeBigInt64BE(value, this.#size) : this.#buffer.writeBigUInt64BE(value, this.#size);
  }

  /** Writes a 16-bit or 32-bit number, preceded by the type byte for that width. */
  #head(value: number, short: number, long: number): void {
    this.#reserve(5);
    if (value < 0x1_0000) {
      this.#buffer[this.#size] = short;
      this.#size = this.#buffer.writeUInt16BE(value, this.#size + 1);
    } else {
      this.#buffer[this.#size] = long;
      this.#size = this.#buffer.writeUInt32BE(value, this.#size + 1);
    }
  }

  #pair(first: number, second: number): void {
    this.#reserve(2);
    this.#buffer[this.#size++] = first;
    this.#buffer[this.#size++] = second;
  }

  #byte(value: number): void {
    this.#reserve(1);
    this.#buffer[this.#size++] = value;
  }

  #reserve(size: number): void {
    const needed = this.#size + size;
    if (needed <= this.#buffer.length) return;
    const larger = Buffer.allocUnsafe(Math.max(needed, 2 * this.#buffer.length));
    this.#buffer.copy(larger, 0, 0, this.#size);
    this.#buffer = larger;
  }
}

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Decodes values from a buffer. Malformed input can only result in a `CodecError`. */
export class Reader {
  readonly #buffer: Buffer;
  #position: number;

  constructor(buffer: Buffer, position = 0) {
    this.#buffer = buffer;
    this.#position = position;
  }

  get isAtEnd(): boolean {
    return this.#position === this.#buffer.length;
  }

  /** Returns the first byte of the next value without consuming it. */
  peek(): number {
    const byte = this.#buffer[this.#position];
    if (byte === undefined) throw this.#broken("more bytes");
    return byte;
  }

  /** Consumes the next value if it is nil, and returns whether it was. */
  takeNil(): boolean {
    if (this.peek() !== 0xc0) return false;
    this.#position += 1;
    return true;
  }

  /** Returns the tag of the next message without consuming any input. */
  peekTag(): bigint {
    const start = this.#position;
    this.array();
    const tag = this.int();
    this.#position = start;
    return tag;
  }

  array(): number {
    const first = this.#next();
    if (first >= 0x90 && first < 0xa0) return first & 0x0f;
    if (first === 0xdc) return this.#unsigned(2);
    if (first === 0xdd) return this.#unsigned(4);
    throw this.#broken("an array");
  }

  bool(): boolean {
    const first = this.#next();
    if (first !== 0xc2 && first !== 0xc3) throw this.#broken("true or false");
    return first === 0xc3;
  }

  int(): bigint {
    const first = this.#next();
    if (first < 0x80) return BigInt(first);
    if (first >= 0xe0) return BigInt(first - 256);
    if (first === 0xcf) return this.#buffer.readBigUInt64BE(this.#advance(8));
    if (first === 0xd3) return this.#buffer.readBigInt64BE(this.#advance(8));
    if (first >= 0xcc && first <= 0xce) return BigInt(this.#unsigned(1 << (first - 0xcc)));
    if (first >= 0xd0 && first <= 0xd2) {
      const size = 1 << (first - 0xd0);
      return BigInt(this.#buffer.readIntBE(this.#advance(size), size));
    }
    throw this.#broken("an integer");
  }

  bytes(): Buffer {
    const first = this.#next();
    if (first < 0xc4 || first > 0xc6) throw this.#broken("bytes");
    const length = this.#unsigned(1 << (first - 0xc4));
    const start = this.#advance(length);
    const found = this.#buffer.subarray(start, start + length);
    return this.#buffer.length > SHARED_BYTES_MAX ? Buffer.from(found) : found;
  }

  text(): string {
    const first = this.#next();
    let length: number;
    if (first >= 0xa0 && first < 0xc0) length = first & 0x1f;
    else if (first >= 0xd9 && first <= 0xdb) length = this.#unsigned(1 << (first - 0xd9));
    else throw this.#broken("a text");
    if (length === 0) return "";
    const start = this.#advance(length);
    try {
      return utf8.decode(this.#buffer.subarray(start, start + length));
    } catch {
      throw this.#broken("UTF-8");
    }
  }

  /** Skips one value of any type, including all values nested in it. */
  skip(): void {
    for (let left = 1; left > 0; left--) {
      const first = this.#next();
      if (first < 0x80 || first >= 0xe0 || first === 0xc0 || first === 0xc2 || first === 0xc3) continue;
      if (first < 0x90) left += 2 * (first & 0x0f);
      else if (first < 0xa0) left += first & 0x0f;
      else if (first < 0xc0) this.#advance(first & 0x1f);
      else if (first >= 0xc4 && first <= 0xc6) this.#advance(this.#unsigned(1 << (first - 0xc4)));
      else if (first >= 0xc7 && first <= 0xc9) this.#advance(this.#unsigned(1 << (first - 0xc7)) + 1);
      else if (first === 0xca || first === 0xcb) this.#advance(first === 0xca ? 4 : 8);
      else if (first >= 0xcc && first <= 0xcf) this.#advance(1 << (first - 0xcc));
      else if (first >= 0xd0 && first <= 0xd3) this.#advance(1 << (first - 0xd0));
      else if (first >= 0xd4 && first <= 0xd8) this.#advance((1 << (first - 0xd4)) + 1);
      else if (first >= 0xd9 && first <= 0xdb) this.#advance(this.#unsigned(1 << (first - 0xd9)));
      else if (first === 0xdc || first === 0xdd) left += this.#unsigned(first === 0xdc ? 2 : 4);
      else if (first === 0xde || first === 0xdf) left += 2 * this.#unsigned(first === 0xde ? 2 : 4);
      else throw this.#broken("MessagePack");
    }
  }

  #next(): number {
    const byte = this.peek();
    this.#position += 1;
    return byte;
  }

  #unsigned(size: number): number {
    return this.#buffer.readUIntBE(this.#advance(size), size);
  }

  /** Advances by `size` bytes and returns the previous offset. Throws if not enough input remains. */
  #advance(size: number): number {
    const start = this.#position;
    if (size > this.#buffer.length - start) throw this.#broken(`${size} more bytes`);
    this.#position = start + size;
    return start;
  }

  #broken(expected: string): CodecError {
    return new CodecError(`expected ${expected} before byte ${this.#position}`);
  }
}
