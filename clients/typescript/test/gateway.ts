/** A fake member for tests, implemented as a ROUTER socket whose responses are scripted by the test. */
import type { TestContext } from "node:test";

import { Router } from "zeromq";

import { decode } from "../src/codec.js";
import { frameType, HEADER_BYTES, packFrame, requestIdOf } from "../src/frame.js";
import { Client, type ClientOptions } from "../src/index.js";
import { ERRORS, FRAMES, MESSAGES } from "../src/messages.js";

export interface Received {
  readonly client: Buffer;
  readonly type: number;
  readonly id: number;
  readonly message: Record<string, unknown>;
}

export const header = { revision: 7n, raftTerm: 2n };
const welcome = {
  minor: 0,
  features: ["need-leader"],
  clusterId: 1,
  memberId: 2,
  memberName: "test",
  sessionId: 3,
  serverVersion: "0.1.0",
  requestBytesMax: 1_572_864,
  txnOpsMax: 128,
  requestsInflightMax: 4096,
  pingIntervalMs: 2000,
  deadAfterMs: 6000,
};
const names = new Map(Object.entries(MESSAGES).map(([name, { tag }]) => [tag, name]));

export class Gateway {
  endpoint = "";
  /** The names of the messages received, in order. The gateway responds to HELLO automatically. */
  readonly log: string[] = [];
  readonly #socket: Router;
  readonly #answer: (received: Received, gateway: Gateway) => void;

  /** Pass `secretKey` to enable encryption. */
  constructor(answer: (received: Received, gateway: Gateway) => void, secretKey?: string) {
    const curve = secretKey === undefined ? {} : { curveServer: true, curveSecretKey: secretKey };
    this.#socket = new Router({ linger: 0, sendHighWaterMark: 100_000, sendTimeout: 0, ...curve });
    this.#answer = answer;
  }

  async start(): Promise<this> {
    await this.#socket.bind("tcp://127.0.0.1:*");
    this.endpoint = this.#socket.lastEndpoint ?? "";
    void this.#serve();
    return this;
  }

  reply(to: Received, name: string, message: object, type: number = FRAMES.RES): void {
    void this.#socket.send([to.client, packFrame(type, to.id, name, message)]);
  }

  refuse(to: Received, number: keyof typeof ERRORS): void {
    const [, code, retry, text] = ERRORS[number];
    this.reply(to, "ErrorBody", { number, code, retry, text }, FRAMES.ERR);
  }

  stop(): void {
    this.#socket.close();
  }

  async #serve(): Promise<void> {
    for await (const [client, frame] of this.#socket) {
      if (client === undefined || frame === undefined) continue;
      const type = frameType(frame);
      const name = names.get(frame[HEADER_BYTES + 1] ?? 0) ?? "";
      const message = frame.length === HEADER_BYTES ? {} : decode(name, frame, HEADER_BYTES);
      const received = { client, type, id: requestIdOf(frame), message };
      this.log.push(name);
      if (type === FRAMES.HELLO) this.reply(received, "Welcome", welcome, FRAMES.WELCOME);
      else if (type !== FRAMES.GOAWAY) this.#answer(received, this);
    }
  }
}

export type Answer = (received: Received, gateway: Gateway) => void;

/** Starts a gateway and a client for it, and stops both when the test ends. */
export async function connected(
  context: TestContext,
  answer: Answer,
  options: ClientOptions = {},
): Promise<[Client, Gateway]> {
  const gateway = await new Gateway(answer).start();
  const client = new Client({ endpoints: gateway.endpoint, timeout: 60_000, ...options });
  context.after(() => {
    client.close();
    gateway.stop();
  });
  return [client, gateway];
}
