/**
 * One ZeroMQ socket to one member, and why it ends.
 *
 * ZeroMQ never connects again by itself: a new connection is a new session, which only `Session` begins.
 * It is given addresses, never names: looking up a name would hold up its other sockets.
 */
import { lookup } from "node:dns/promises";

import { Dealer } from "zeromq";

import { messageOf } from "./log.js";
import type { Settings } from "./options.js";
import { probe, type Diagnosis } from "./probe.js";

/** A longer frame ends the connection. */
const FRAME_BYTES_MAX = 2 ** 30;
/** Frames that may wait unread beyond those that the member owes: pings, parts of ranges, late answers. */
const SPARE_FRAMES = 4096;
/** Frames that may be read before the limit of the queue must move. */
const LIMIT_STEP = 4096;
/** The limit counts all frames of a connection in 31 bits. These two keep it within them. */
const CONNECTION_FRAMES_MAX = 2_000_000_000;
const OWED_FRAMES_MAX = 100_000_000;
/** Time that a farewell has to leave the process. */
const LINGER_MS = 50;

/** A handshake that takes longer is probed. */
const PROBE_AFTER_MS = 250;
/** Closed handshakes in a row that show a wrong key. A member that stops closes only one. */
const FAILURES_MIN = 3;

const UNKNOWN_CLIENT: Diagnosis = {
  problem: "KeysRefused",
  reason: "the member does not know the key of this client",
  isStated: true,
};
const UNKNOWN_SERVER: Diagnosis = {
  problem: "KeysRefused",
  reason: "the member has none of the server keys",
  isStated: false,
};

/**
 * The limit of the queue for the next `LIMIT_STEP` frames: docs/protocol.md, 2.3.
 *
 * libzmq can abort when it resumes a connection whose queue was full. It resumes when half of the limit has been read,
 * so that half must not lie within the step.
 */
function queueLimit(read: number, owed: number): number {
  const end = read + LIMIT_STEP;
  const limit = end + SPARE_FRAMES + Math.min(owed, OWED_FRAMES_MAX);
  return limit > 2 * read ? Math.max(limit, 2 * end + 1) : limit;
}

export interface Listener {
  /** A frame has come. */
  frame(frame: Buffer): void;
  /** The connection has ended. With a diagnosis it would end in the same way again. */
  lost(reason: string, diagnosis?: Diagnosis): void;
}

/** What a session needs of a connection. */
export interface Link {
  /** `owed`: frames that the member may send once it has this one. The queue gets room for them. */
  send(frame: Buffer, owed?: number): void;
  /** Ends it; the listener hears nothing more. */
  close(): void;
}

/** Makes connections, and remembers which addresses and keys have not worked. */
export class Dialer {
  readonly #keys: Settings["keys"];
  #keysCount = 1;
  /** Connections to each endpoint that failed before the member had said anything. */
  readonly #failures = new Map<string, number>();
  /** Handshakes in a row that each endpoint has closed. */
  readonly #closedHandshakes = new Map<string, number>();

  constructor(keys: Settings["keys"]) {
    this.#keys = keys;
  }

  get hasKeys(): boolean {
    return this.#keys !== undefined;
  }

  dial(endpoint: string, listener: Listener): Link {
    return new Connection(endpoint, listener, this);
  }

  /** One address of the endpoint: the next one after each key has failed. */
  async address(endpoint: string): Promise<string> {
    const [, host = "", port = ""] = /^tcp:\/\/(.*):(\d+)$/.exec(endpoint) ?? [];
    if (host === "") return endpoint;
    const found = await lookup(host.replace(/^\[|\]$/g, ""), { all: true });
    const round = Math.floor(this.#failuresOf(endpoint) / this.#keysCount);
    const { address, family } = found[round % found.length] ?? { address: host, family: 4 };
    return family === 6 ? `tcp://[${address}]:${port}` : `tcp://${address}:${port}`;
  }

  keys(endpoint: string): object {
    if (this.#keys === undefined) return {};
    const { serverKeys, publicKey, secretKey } = this.#keys();
    this.#keysCount = serverKeys.length;
    const curveServerKey = serverKeys[this.#failuresOf(endpoint) % serverKeys.length];
    return { curveServerKey, curvePublicKey: publicKey, curveSecretKey: secretKey };
  }

  failed(endpoint: string): void {
    this.#failures.set(endpoint, this.#failuresOf(endpoint) + 1);
  }

  handshakeDone(endpoint: string): void {
    this.#closedHandshakes.delete(endpoint);
  }

  /** Notes a handshake that the member has closed without a reason; has a diagnosis once every key has failed. */
  handshakeClosed(endpoint: string): Diagnosis | undefined {
    const count = (this.#closedHandshakes.get(endpoint) ?? 0) + 1;
    this.#closedHandshakes.set(endpoint, count);
    return this.hasKeys && count >= Math.max(FAILURES_MIN, 2 * this.#keysCount) ? UNKNOWN_SERVER : undefined;
  }

  #failuresOf(endpoint: string): number {
    return this.#failures.get(endpoint) ?? 0;
  }
}

class Connection implements Link {
  readonly #endpoint: string;
  readonly #listener: Listener;
  readonly #dialer: Dialer;
  readonly #outbox: Buffer[] = [];
  #socket: Dealer | undefined;
  readonly #closed = new AbortController();
  #probeTimer: NodeJS.Timeout | undefined;
  #isSending = false;
  #isClosed = false;
  #isProven = false;
  #read = 0;
  /** The most frames that the member has owed at once. */
  #owedPeak = 0;

  constructor(endpoint: string, listener: Listener, dialer: Dialer) {
    this.#endpoint = endpoint;
    this.#listener = listener;
    this.#dialer = dialer;
    this.#open().catch((error: unknown) => {
      this.#end(messageOf(error));
    });
  }

  send(frame: Buffer, owed = 0): void {
    if (owed > this.#owedPeak) {
      this.#owedPeak = owed;
      if (this.#socket?.closed === false) this.#socket.receiveHighWaterMark = queueLimit(this.#read, owed);
    }
    this.#outbox.push(frame);
    if (!this.#isSending) void this.#flush();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isProven) this.#dialer.failed(this.#endpoint);
    clearTimeout(this.#probeTimer);
    this.#closed.abort();
    this.#socket?.close();
  }

  async #open(): Promise<void> {
    const address = await this.#dialer.address(this.#endpoint);
    if (this.#isClosed) return;
    const socket = new Dealer({
      linger: LINGER_MS,
      // Never, in effect. With -1 ZeroMQ drops unread frames, such as GOAWAY, when the connection ends.
      reconnectInterval: 2 ** 29,
      maxMessageSize: FRAME_BYTES_MAX,
      receiveHighWaterMark: queueLimit(0, this.#owedPeak),
      // What may be sent is bounded by the server's limit of unanswered requests.
      sendHighWaterMark: 0,
      tcpKeepalive: 1,
      ipv6: address.includes("["),
      ...this.#dialer.keys(this.#endpoint),
    });
    this.#socket = socket;
    void this.#watch(socket, address);
    socket.connect(address);
    void this.#flush();
    await this.#listen(socket);
  }

  async #flush(): Promise<void> {
    const socket = this.#socket;
    if (socket === undefined) return;
    this.#isSending = true;
    try {
      for (let next = this.#outbox.shift(); next !== undefined; next = this.#outbox.shift()) await socket.send(next);
    } catch {
      // The socket was closed, or is about to be: whoever listens to it learns why.
    } finally {
      this.#isSending = false;
    }
  }

  async #listen(socket: Dealer): Promise<void> {
    for await (const [frame, ...others] of socket) {
      if (this.#isClosed) return;
      this.#isProven = true;
      if (++this.#read % LIMIT_STEP === 0) socket.receiveHighWaterMark = queueLimit(this.#read, this.#owedPeak);
      if (others.length > 0) {
        this.#end("a message has several frames");
        return;
      }
      this.#listener.frame(frame as Buffer);
      if (this.#read >= CONNECTION_FRAMES_MAX) {
        this.#end(`the connection has reached its limit of ${CONNECTION_FRAMES_MAX} frames`);
      }
    }
  }

  async #watch(socket: Dealer, address: string): Promise<void> {
    let hasShaken = false;
    try {
      for await (const { type } of socket.events) {
        if (type === "connect") {
          this.#probeTimer = setTimeout(() => void this.#probe(address), PROBE_AFTER_MS).unref();
        } else if (type === "handshake") {
          hasShaken = true;
          clearTimeout(this.#probeTimer);
          this.#dialer.handshakeDone(this.#endpoint);
        } else if (type === "handshake:error:auth") {
          this.#end(UNKNOWN_CLIENT.reason, UNKNOWN_CLIENT);
        } else if (type === "close") {
          this.#end("the connection was refused");
        } else if (type === "disconnect" && hasShaken) {
          // What came before the end is read before it.
          setImmediate(this.#end, "the connection was lost");
        } else if (type === "disconnect" || type.startsWith("handshake:error")) {
          await this.#handshakeFailed(address);
        }
      }
    } catch {
      // The socket was closed.
    }
  }

  async #handshakeFailed(address: string): Promise<void> {
    clearTimeout(this.#probeTimer);
    if (this.#isClosed || (await this.#probe(address))) return;
    const diagnosis = this.#dialer.handshakeClosed(this.#endpoint);
    const cause = this.#dialer.hasKeys ? "it has another key, it stops" : "the member stops";
    const reason = `the connection was closed during the handshake: ${cause}, or this is the etcd API with TLS`;
    this.#end(diagnosis?.reason ?? reason, diagnosis);
  }

  /** Ends the connection if a probe shows why it cannot work; says whether it has ended. */
  async #probe(address: string): Promise<boolean> {
    const diagnosis = await probe(address, this.#dialer.hasKeys, this.#closed.signal);
    if (diagnosis !== undefined) this.#end(diagnosis.reason, diagnosis);
    return this.#isClosed;
  }

  readonly #end = (reason: string, diagnosis?: Diagnosis): void => {
    if (this.#isClosed) return;
    this.close();
    this.#listener.lost(`${this.#endpoint}: ${reason}`, diagnosis);
  };
}
