"""Connects Go and TypeScript from a directory that `zetcd grant` has written."""

import pytest

from protocol.conformance.matrix import CLIENTS
from tests.bounded import run_bounded
from tests.environment import build_variables

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900), pytest.mark.usefixtures("command")]

GO = """package main
import ("context"; "fmt"; "os"; "time"; "zetcd")
func main() {
    client, err := zetcd.FromDirectory(os.Args[1], zetcd.Config{Timeout: time.Minute})
    if err != nil { panic(err) }
    for _, key := range []string{"/shop/go", "/other"} {
        _, err := client.Put(context.Background(), key, "")
        fmt.Println(key, err)
    }
}
"""
TYPESCRIPT = """import { Client } from "zetcd";
using client = Client.fromDirectory(process.argv[1], { timeout: 60_000 });
for (const key of ["/shop/typescript", "/other"]) {
  console.log(key, await client.put(key, "").then(() => "<nil>", String));
}
"""


@pytest.mark.parametrize("language", ["go", "typescript"])
def test_one_call_gives_the_granted_access(language, granted, tmp_path):
    (tmp_path / "main.go").write_text(GO)
    program = {
        "go": ["go", "run", str(tmp_path / "main.go")],
        "typescript": ["node", "--input-type=module", "--eval", TYPESCRIPT],
    }[language]
    code, output = run_bounded(
        [*program, str(granted[1])], CLIENTS / language, 600, build_variables()
    )
    assert code == 0, output
    allowed, denied = output.splitlines()
    assert allowed == f"/shop/{language} <nil>"
    assert "permission denied" in denied
