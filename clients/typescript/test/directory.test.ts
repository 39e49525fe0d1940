/** Tests reading the directory that `zetcd grant` writes. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";

import { withDirectory } from "../src/directory.js";
import { Client, type ZetcdError } from "../src/index.js";
import { settingsOf } from "../src/options.js";

const KEY = "0".repeat(40);
const FILES = {
  "client.env": 'ETCDCTL_ENDPOINTS="https://db1:2379,https://[fd00::1]:3000"\nETCDCTL_CACERT="ca.crt"\n',
  owner: "shop at zetcd 1a2b\n",
  password: "0123abcd",
  "members.pub": `curve-public ${KEY} members\n`,
};

function granted(save = (text: string) => text) {
  const directory = mkdtempDisposableSync(join(tmpdir(), "zetcd-"));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(directory.path, name), save(text));
  return directory;
}

describe("a directory from zetcd grant", () => {
  it("gives the same settings after an editor has saved its files", () => {
    for (const save of [undefined, (text: string) => `\ufeff${text.trim()}\n`.replaceAll("\n", "\r\n")]) {
      using directory = granted(save);
      const { endpoints, user, password, keys, name } = settingsOf(withDirectory(directory.path, { name: "mine" }));
      assert.deepEqual(
        [endpoints, user, password, keys?.().serverKeys, name],
        [["tcp://db1:2382", "tcp://[fd00::1]:3003"], "shop", "0123abcd", [KEY], "mine"],
      );
    }
  });

  it("needs no file for an option that is set", () => {
    using directory = granted();
    rmSync(join(directory.path, "password"));
    const { endpoints, user, password } = withDirectory(directory.path, { endpoints: "tunnel:1", password: "given" });
    assert.deepEqual([endpoints, user, password], ["tunnel:1", "shop", "given"]);
  });

  it("names a file that is missing or unusable", () => {
    for (const name of Object.keys(FILES)) {
      using directory = granted();
      const file = join(directory.path, name);
      const assertNamed = () => {
        const isNamed = ({ reason, message }: ZetcdError) => reason === "InvalidArgument" && message.includes(file);
        assert.throws(() => Client.fromDirectory(directory.path), isNamed);
        const remedy = name === "password" ? /password option.*copy the whole directory/ : /copy the whole directory/;
        assert.throws(() => Client.fromDirectory(directory.path), remedy);
      };
      for (const text of name === "client.env" ? ["\n", "OTHER=1", "ETCDCTL_ENDPOINTS=db1"] : ["\n"]) {
        writeFileSync(file, text);
        assertNamed();
      }
      writeFileSync(file, "\ufeffa", "utf16le");
      assertNamed();
      rmSync(file);
      assertNamed();
      // Not even root can read this.
      mkdirSync(file);
      assertNamed();
    }
  });
});
