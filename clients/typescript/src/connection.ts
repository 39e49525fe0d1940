/**
 * Responsible for one ZeroMQ socket to one member, and for the news of its end.
 *
 * ZeroMQ never connects again by itself: a new connection is a new session, which only `Session` begins.
 * It is given addresses, never names: looking up a name would hold up its other sockets.
 */
import { lookup } from "node:dns/promises";

import { curveKeyPair, Dealer } from "zeromq";

import type { Settings } from "./options.js";

/** A longer frame ends the connection. */
const FRAME_BYTES_MAX = 2 ** 30;
/**
 * Frames that may wait unread. libzmq can abort when it reads again from a connection whose queue was full.
 * So the limit moves ahead of the frames read, and a full queue stays stopped: docs/protocol.md, 2.3.
 */
const UNREAD_FRAMES = 2 ** 19;
const LIMIT_STEP = 2 ** 12;
/** Time that a farewell has to leave the process. */
const LINGER_MS = 50;

const LOSSES: Readonly<Record<string, string>> = {
  disconnect: "the connection was lost",
  close: "the connection was refused",
  "handshake:error:other": "the handshake failed: it may have another key, or stop",
};
/** Ends that come again with the same keys. */
const REFUSALS: Readonly<Record<string, string>> = {
  "handshake:error:auth": "it does not know the key of this client",
  "handshake:error:protocol": "one side encrypts and the other does not, or it does not speak ZeroMQ",
};

export interface Listener {
  /** A frame has come. */
  frame(frame: Buffer): void;
  /** The connection has ended; `isFinal`: it would end in the same way again. */
  lost(reason: string, isFinal: boolean): void;
}

/** What a session needs of a connection. */
export interface Link {
  send(frame: Buffer): void;
  /** Ends it; the listener hears nothing more. */
  close(): void;
}

/** Makes connections, and remembers which addresses and keys have not worked. */
export class Dialer {
  readonly #curve: Settings["curve"];
  /** Connections to each endpoint that failed before the member had said anything. */
  readonly #failures = new Map<string, number>();

  constructor(curve: Settings["curve"]) {
    this.#curve = curve === undefined ? undefined : { ...curveKeyPair(), ...curve };
  }

  dial(endpoint: string, listener: Listener): Link {
    return new Connection(endpoint, listener, this);
  }

  /** One address of the endpoint: the next one after each key has failed. */
  async address(endpoint: string): Promise<string> {
    const [, host = "", port = ""] = /^tcp:\/\/(.*):(\d+)$/.exec(endpoint) ?? [];
    if (host === "") return endpoint;
    const found = await lookup(host.replace(/^\[|\]$/g, ""), { all: true });
    const round = Math.floor(this.#failuresOf(endpoint) / (this.#curve?.serverKeys.length ?? 1));
    const { address, family } = found[round % found.length] ?? { address: host, family: 4 };
    return family === 6 ? `tcp://[${address}]:${port}` : `tcp://${address}:${port}`;
  }

  keys(endpoint: string): object {
    if (this.#curve === undefined) return {};
    const { serverKeys, publicKey, secretKey } = this.#curve;
    const curveServerKey = serverKeys[this.#failuresOf(endpoint) % serverKeys.length];
    return { curveServerKey, curvePublicKey: publicKey, curveSecretKey: secretKey };
  }

  failed(endpoint: string): void {
    this.#failures.set(endpoint, this.#failuresOf(endpoint) + 1);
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
  #isSending = false;
  #isClosed = false;
  #isProven = false;

  constructor(endpoint: string, listener: Listener, dialer: Dialer) {
    this.#endpoint = endpoint;
    this.#listener = listener;
    this.#dialer = dialer;
    this.#open().catch((error: unknown) => {
      this.#end(error instanceof Error ? error.message : String(error), false);
    });
  }

  send(frame: Buffer): void {
    this.#outbox.push(frame);
    if (!this.#isSending) void this.#flush();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.#isProven) this.#dialer.failed(this.#endpoint);
    this.#socket?.close();
  }

  async #open(): Promise<void> {
    const address = await this.#dialer.address(this.#endpoint);
    if (this.#isClosed) return;
    const socket = new Dealer({
      linger: LINGER_MS,
      reconnectInterval: -1,
      maxMessageSize: FRAME_BYTES_MAX,
      receiveHighWaterMark: 2 * (UNREAD_FRAMES + LIMIT_STEP),
      // What may be sent is bounded by the server's limit of unanswered requests.
      sendHighWaterMark: 0,
      tcpKeepalive: 1,
      ipv6: address.includes("["),
      ...this.#dialer.keys(this.#endpoint),
    });
    this.#socket = socket;
    void this.#watch(socket);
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
    let read = 0;
    for await (const [frame, ...others] of socket) {
      if (this.#isClosed) return;
      this.#isProven = true;
      if (++read >= UNREAD_FRAMES && read % LIMIT_STEP === 0) {
        const limit = read + UNREAD_FRAMES;
        socket.receiveHighWaterMark = limit < 2 ** 30 ? limit : 0;
      }
      if (others.length > 0) {
        this.#end("a message has several frames", false);
        return;
      }
      this.#listener.frame(frame as Buffer);
    }
  }

  async #watch(socket: Dealer): Promise<void> {
    try {
      for await (const { type } of socket.events) {
        const refusal = REFUSALS[type];
        const reason = refusal ?? LOSSES[type];
        // What came before the end is read before it.
        if (reason !== undefined) setImmediate(this.#end, reason, refusal !== undefined);
      }
    } catch {
      // The socket was closed.
    }
  }

  readonly #end = (reason: string, isFinal: boolean): void => {
    if (this.#isClosed) return;
    this.close();
    this.#listener.lost(`${this.#endpoint}: ${reason}`, isFinal);
  };
}
