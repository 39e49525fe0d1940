/** Tests the rules for following the membership that the conformance dialogues cannot reach on one machine. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { Membership } from "../src/membership.js";
import { settingsOf, type ClientOptions } from "../src/options.js";

const [a, b, c, d, e] = ["tcp://a:1", "tcp://b:1", "tcp://c:1", "tcp://d:1", "tcp://e:1"];
const curve = { serverKeys: ["rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7"] };

/** Returns the membership of a client whose first endpoint opened a session at time 0. */
function opened(endpoints: string[], options: ClientOptions = { follow: true }): Membership {
  const membership = new Membership(settingsOf({ endpoints, ...options }));
  take(membership, 1);
  membership.opened(1n, 0);
  return membership;
}

function idOf(url: string): bigint {
  return BigInt(url.charCodeAt("tcp://".length) || 0);
}

function voters(...urls: (string | string[])[]): { id: bigint; isLearner: boolean; nativeUrls: string[] }[] {
  return urls.map((each) => ({ id: idOf(String(each)), isLearner: false, nativeUrls: [each].flat() }));
}

function take(membership: Membership, count: number): (string | undefined)[] {
  return Array.from({ length: count }, () => membership.next(() => true));
}

describe("the membership", () => {
  it("learns by default only if an own URL is listed, and loopback URLs only on request", () => {
    const local = ["localhost", "LocalHost", "127.9.0.1", "127.1", "[::1]", "[::ffff:127.0.0.1]"].map(
      (host) => `tcp://${host}:2`,
    );
    const remote = ["tcp://127.example:2", "tcp://10.0.0.1:2", "tcp://[fd00::1]:2"];
    const learned = (endpoints: string[], options: ClientOptions = {}) => {
      const membership = opened(endpoints, options);
      membership.learn(endpoints[0] ?? "", voters(...local, ...remote, a), 0);
      return membership.spares;
    };
    assert.deepEqual([learned([a, b]), learned([b, c]), learned(local.slice(0, 2), { curve })], [remote, [], []]);
    assert.deepEqual(learned([b], { follow: true }), [...local, ...remote, a]);
  });

  it("omits URLs that it cannot dial", () => {
    const membership = opened([a]);
    const hosts = ["0.0.0.0:1", "[::]:1", "[0::0]:1", "*:1", "b", "b:0", "b:65536", "b:1/x", "u@b:1", "b c:1"];
    membership.learn(a, voters(...hosts.map((host) => `tcp://${host}`), "b:1", "ipc:///run/zetcd", c), 0);
    assert.deepEqual(membership.spares, [c]);
  });

  it("lists every member's first URL before any second one, up to 64", () => {
    const membership = opened([a]);
    const many = Array.from({ length: 100 }, (_, index) => `tcp://many:${index + 1}`);
    membership.learn(a, voters([b, ...many], [c, d], b), 0);
    assert.deepEqual(membership.spares, [b, c, many[0], d, ...many.slice(1, 61)]);
  });

  it("asks a second after the first session, and a minute after the last list at the same URL", () => {
    const membership = opened([a, b]);
    assert.equal(membership.askAfter(a, 200), 800);
    membership.learn(a, voters(a, b), 1000);
    const waits = [membership.askAfter(a, 11_000), membership.askAfter(b, 11_000), membership.askAfter(a, 70_000)];
    assert.deepEqual(waits, [50_000, 0, 0]);
  });

  it("takes one spare in each round, and passes over endpoints that are away", () => {
    const membership = opened([a, b]);
    membership.learn(a, voters(c, d), 0);
    membership.served();
    assert.deepEqual(take(membership, 9), [b, a, c, b, a, d, b, a, c]);
    assert.deepEqual([membership.next((endpoint) => endpoint === d), membership.next(() => false)], [d, undefined]);
  });

  it("retires an own URL while it is missing from the list, but never a tunnel or the list's source", () => {
    const membership = opened([a, b, c]);
    membership.learn(a, voters(a, b), 0);
    membership.learn(a, voters(d), 0);
    assert.deepEqual(membership.preferred, [a, c]);
    assert.deepEqual(membership.spares, [d, b]);
    membership.learn(a, voters(b, d), 0);
    assert.deepEqual(membership.preferred, [a, b, c]);
  });

  it("prefers the list from a learned member's answer until an unlisted own URL answers", () => {
    const membership = opened([a, b]);
    membership.learn(d, voters(b, d, e), 0);
    membership.learn(b, voters(b, d, e), 0);
    assert.deepEqual(membership.preferred, [b, d, e]);
    membership.learn(a, voters(b, d, e), 0);
    assert.deepEqual(membership.preferred, [a, b]);
    membership.learn(d, [], 0);
    assert.deepEqual(membership.all, [d, a, b]);
  });

  it("checks the ids at a learned or retired URL, unless keys vouch for it", () => {
    for (const options of [{}, { curve }]) {
      const membership = opened([a, b, e], options);
      membership.learn(a, voters(a, b), 0);
      membership.learn(a, voters(a, c), 0);
      const passes = (url: string, clusterId: bigint) => !membership.objection(url, { clusterId, memberId: idOf(url) });
      assert.ok(passes(a, 2n) && passes(e, 2n) && passes(c, 1n) && passes(d, 1n));
      assert.deepEqual([passes(b, 1n), passes(c, 2n)], ["curve" in options, "curve" in options]);
    }
  });

  it("keeps its URLs after a restore, and asks again at once", () => {
    const membership = opened([a, b], {});
    membership.learn(a, voters(a, b, c), 1000);
    membership.opened(2n, 2000);
    assert.deepEqual([membership.all, membership.askAfter(a, 2000)], [[a, b, c], 0]);
    assert.match(membership.objection(c, { clusterId: 0xabn, memberId: 3n }) ?? "", /tcp:\/\/c:1.*\bab\b.*\b2\b/);
  });
});
