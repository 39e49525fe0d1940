/**
 * Manages a single ZeroMQ connection to a member, and reports why the connection was lost.
 *
 * ZeroMQ's automatic reconnection is not used, because each connection is a new session and only `Session` starts
 * sessions. Host names are resolved before they are passed to ZeroMQ, where a DNS lookup would block its other
 * sockets.
 */
import { lookup } from "node:dns/promises";

import { Dealer } from "zeromq";

import { messageOf } from "./log.js";
import type { Settings } from "./options.js";
import { probe, type Diagnosis } from "./probe.js";

/** Maximum frame size. Receiving a larger frame closes the connection. */
const FRAME_BYTES_MAX = 2 ** 30;
/** Extra receive queue capacity beyond the expected responses, for pings, partial ranges and late responses. */
const SPARE_FRAMES = 4096;
/** Number of frames to read between updates of the receive queue limit. */
const LIMIT_STEP = 4096;
/** The queue limit is a 31-bit value that counts all frames on a connection. These caps keep it from overflowing. */
const CONNECTION_FRAMES_MAX = 2_000_000_000;
const OWED_FRAMES_MAX = 100_000_000;
/** Time allowed for sending the final GOAWAY frame after the socket is closed. */
const LINGER_MS = 50;

/** Probe the endpoint if the handshake takes longer than this. */
const PROBE_AFTER_MS = 250;
/**
 * Number of consecutive aborted handshakes after which the client assumes a key mismatch. A member that is shutting
 * down aborts only one.
 */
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
 * Returns the receive queue limit for the next `LIMIT_STEP` frames.
 * See docs/reference/protocol.md, "The receive queue of libzmq".
 *
 * libzmq can abort when it resumes a connection whose queue was full. It resumes once the number of frames read
 * reaches half of the limit, so that point must not fall within the next `LIMIT_STEP` frames.
 */
function queueLimit(read: number, owed: number): number {
  const end = read + LIMIT_STEP;
  const limit = end + SPARE_FRAMES + Math.min(owed, OWED_FRAMES_MAX);
  return limit > 2 * read ? Math.max(limit, 2 * end + 1) : limit;
}

export interface Listener {
  /** Called when a frame is received. */
  frame(frame: Buffer): void;
  /**
   * Called when the connection is lost. A diagnosis is given if reconnecting would fail in the same way.
   * `hasOtherKeys` is true if the member has rejected one server key, and others are still untried.
   */
  lost(reason: string, diagnosis?: Diagnosis, hasOtherKeys?: boolean): void;
}

/** The connection interface that a session depends on. */
export interface Link {
  /**
   * Sends a frame. `owed` is the number of frames that the member may send after receiving it, and the receive queue is
   * sized to hold them.
   */
  send(frame: Buffer, owed?: number): void;
  /** Closes the connection. The listener receives no further callbacks. */
  close(): void;
}

/** Creates connections and tracks which addresses and keys have failed. */
export class Dialer {
  readonly #keys: Settings["keys"];
  #keysCount = 1;
  /** For each endpoint, the number of connections that failed before any frame was received. */
  readonly #failures = new Map<string, number>();
  /** For each endpoint, the number of consecutive handshakes that it has aborted. */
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

  /**
   * Resolves an endpoint to one of its addresses. Moves on to the next address once all server keys have been tried
   * without success.
   */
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

  /** Forgets the failures of all other endpoints, so that former members do not accumulate. */
  retain(endpoints: readonly string[]): void {
    for (const counts of [this.#failures, this.#closedHandshakes]) {
      for (const endpoint of counts.keys()) if (!endpoints.includes(endpoint)) counts.delete(endpoint);
    }
  }

  failed(endpoint: string): void {
    this.#failures.set(endpoint, this.#failuresOf(endpoint) + 1);
  }

  handshakeDone(endpoint: string): void {
    this.#closedHandshakes.delete(endpoint);
  }

  /**
   * Records that the member aborted a handshake without giving a reason. Returns a diagnosis once all server keys have
   * been tried without success.
   */
  handshakeClosed(endpoint: string): Diagnosis | undefined {
    const count = (this.#closedHandshakes.get(endpoint) ?? 0) + 1;
    this.#closedHandshakes.set(endpoint, count);
    return this.hasKeys && count >= Math.max(FAILURES_MIN, 2 * this.#keysCount) ? UNKNOWN_SERVER : undefined;
  }

  /** Returns whether some server keys are still untried after `handshakeClosed`. */
  hasOtherKeys(endpoint: string): boolean {
    return (this.#closedHandshakes.get(endpoint) ?? 0) % this.#keysCount !== 0;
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
  /** Peak number of frames expected from the member at any one time. */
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
      // This effectively disables reconnection. Using -1 instead would make ZeroMQ drop unread frames, such as
      // GOAWAY, on disconnect.
      reconnectInterval: 2 ** 29,
      maxMessageSize: FRAME_BYTES_MAX,
      receiveHighWaterMark: queueLimit(0, this.#owedPeak),
      // The send queue needs no limit, because the server's cap on in-flight requests already bounds it.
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
      // The socket is closed or closing. The reason is reported to the listener separately.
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
          // Defer the disconnect so that frames that have already arrived are read first.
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
    this.#end(diagnosis?.reason ?? reason, diagnosis, this.#dialer.hasOtherKeys(this.#endpoint));
  }

  /**
   * Probes the endpoint and closes the connection if the probe finds a problem. Returns whether the connection is
   * closed.
   */
  async #probe(address: string): Promise<boolean> {
    const diagnosis = await probe(address, this.#dialer.hasKeys, this.#closed.signal);
    if (diagnosis !== undefined) this.#end(diagnosis.reason, diagnosis);
    return this.#isClosed;
  }

  readonly #end = (reason: string, diagnosis?: Diagnosis, hasOtherKeys = false): void => {
    if (this.#isClosed) return;
    this.close();
    this.#listener.lost(`${this.#endpoint}: ${reason}`, diagnosis, hasOtherKeys);
  };
}
