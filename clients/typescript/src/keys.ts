/** Encryption keys, which are either passed as strings or reread from files for each connection. */
import { createPrivateKey, createPublicKey } from "node:crypto";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";

import { curveKeyPair } from "zeromq";

import { only } from "./arguments.js";
import { invalidArgument } from "./errors.js";
import { messageOf, type Log } from "./log.js";

const Z85 = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#";
const Z85_KEY = /^[0-9a-zA-Z.\-:+=^!/*?&<>()[\]{}@%$#]{40}$/;
/** The PKCS #8 prefix for an X25519 secret key (RFC 8410). */
const PKCS8_HEAD = Buffer.from("302e020100300506032b656e04220420", "hex");
const KEY_OPTIONS = ["serverKeys", "publicKey", "secretKey"];
const FILE_OPTIONS = ["serverKeysFile", "keyFile"];

/** Keys for connecting to members that require encryption. Each key is a 40-character Z85 string. */
export interface CurveOptions {
  /** The public keys to accept from members. Specify more than one during a key rotation. */
  readonly serverKeys: string | readonly string[];
  /** The client's key pair. If omitted, each client generates its own. */
  readonly publicKey?: string;
  readonly secretKey?: string;
}

/**
 * Paths of key files created by `zetcd keys`. The files are reread for each connection, so keys can be rotated while
 * the program is running.
 */
export interface CurveFiles {
  /** Path of a file containing the members' public keys, such as `members.pub`. */
  readonly serverKeysFile: string;
  /** Path of the client's secret key file, such as `alice.key`. If omitted, each client generates its own key. */
  readonly keyFile?: string;
}

export interface Keys {
  readonly serverKeys: readonly string[];
  readonly publicKey: string;
  readonly secretKey: string;
}

/**
 * Validates the keys and returns a function that provides the current keys. If a file becomes unreadable, that function
 * keeps returning the previous keys.
 */
export function keySource(options: CurveOptions | CurveFiles, log: Log): () => Keys {
  const anonymous = curveKeyPair();
  only("curve", options, [...KEY_OPTIONS, ...FILE_OPTIONS]);
  if (!("serverKeysFile" in options)) {
    const given = { ...anonymous, ...checked(only("curve without serverKeysFile", options, KEY_OPTIONS)) };
    return () => given;
  }
  only("curve with serverKeysFile", options, FILE_OPTIONS);
  // Use absolute paths in case the program changes its working directory.
  const [servers, own] = [resolve(options.serverKeysFile), options.keyFile ? resolve(options.keyFile) : undefined];
  const read = (): Keys => ({
    serverKeys: keysIn(servers, "curve-public"),
    ...(own === undefined ? anonymous : pairOf(keysIn(own, "curve-secret")[0] ?? "")),
  });
  let keys = read();
  return () => {
    try {
      keys = read();
    } catch (error) {
      log("warn", "key file unreadable", { error: messageOf(error) });
    }
    return keys;
  };
}

function checked(options: CurveOptions): CurveOptions & Pick<Keys, "serverKeys"> {
  const { serverKeys: given = [], ...own } = options as Partial<CurveOptions>;
  const serverKeys = typeof given === "string" ? [given] : given;
  const isPair = (own.publicKey === undefined) === (own.secretKey === undefined);
  if (serverKeys.length === 0) throw invalidArgument("curve: serverKeys or serverKeysFile is needed");
  if (!isPair) throw invalidArgument("curve: publicKey and secretKey belong together");
  for (const key of [...serverKeys, ...Object.values(own)]) check(key, "curve");
  return { serverKeys, ...own };
}

function check(key: string, where: string): string {
  // Do not include the key in the error message, because it may be a secret key.
  if (!Z85_KEY.test(key)) throw invalidArgument(`${where}: a key has 40 characters of Z85`);
  return key;
}

/** Reads all keys of the given kind from a file with lines of the form `KIND KEY NAME`. */
function keysIn(file: string, kind: string): string[] {
  let text: string;
  try {
    text = readFileSync(file, "utf8");
  } catch (error) {
    throw invalidArgument(`curve: cannot read ${file}: ${messageOf(error)}`, error);
  }
  const found = text.split("\n").flatMap((line, index) => {
    const [first, key = ""] = line.trim().split(/\s+/);
    return first === kind ? [check(key, `${file}:${index + 1}`)] : [];
  });
  if (found.length === 0) throw invalidArgument(`curve: ${file} holds no line ${kind} KEY`);
  return found;
}

function pairOf(secretKey: string): Omit<Keys, "serverKeys"> {
  const key = createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, fromZ85(secretKey)]), format: "der", type: "pkcs8" });
  const { x = "" } = createPublicKey(key).export({ format: "jwk" });
  return { publicKey: toZ85(Buffer.from(x, "base64url")), secretKey };
}

function fromZ85(text: string): Buffer {
  const bytes = Buffer.alloc((text.length / 5) * 4);
  for (let word = 0; word < text.length / 5; word++) {
    const value = [0, 1, 2, 3, 4].reduce((sum, digit) => 85 * sum + Z85.indexOf(text.charAt(5 * word + digit)), 0);
    if (value >= 2 ** 32) throw invalidArgument("curve.keyFile: the key is not Z85");
    bytes.writeUInt32BE(value, 4 * word);
  }
  return bytes;
}

function toZ85(bytes: Buffer): string {
  let text = "";
  for (let offset = 0; offset < bytes.length; offset += 4) {
    for (const power of [4, 3, 2, 1, 0]) text += Z85.charAt(Math.floor(bytes.readUInt32BE(offset) / 85 ** power) % 85);
  }
  return text;
}
