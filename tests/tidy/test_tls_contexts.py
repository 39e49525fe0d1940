"""Checks that no program verifies by Python's default rules, which refuse the authorities of many real clusters."""

import ast
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: These make a context with Python's defaults, which are strict since 3.13, or use one unless they are given another.
MAKERS = {"create_default_context", "urlopen", "HTTPSConnection", "HTTPSHandler", "httpx_params"}
MAKERS |= {f"{owner}.{kind}Client" for owner in ("lightkube", "httpx2") for kind in ("", "Async")}
#: The files that may keep the default rules, with the reason.
EXEMPT = {
    "zetcd/operator/effects/loop.py": "reads only metrics, which have no TLS",
    "zetcd/setup/admin.py": "verifies only the certificates that zetcd init issues",
    "zetcd/standby/probes.py": "passes the client's context",
}


def is_strict(source):
    """Return whether a module makes a default context, and never relaxes one."""
    nodes = list(ast.walk(ast.parse(source)))
    called = {ast.unparse(each.func) for each in nodes if isinstance(each, ast.Call)}
    called |= {each.rpartition(".")[2] for each in called}
    changes = [ast.unparse(each) for each in nodes if isinstance(each, ast.AugAssign)]
    is_relaxed = "accept_chains_like_go" in called or any(
        each.endswith("verify_flags &= ~ssl.VERIFY_X509_STRICT") for each in changes
    )
    return bool(called & MAKERS) and not is_relaxed


def test_no_program_verifies_more_strictly_than_go():
    words = {each.partition(".")[0] for each in MAKERS}
    strict = {
        str(file.relative_to(ROOT))
        for folder in ("zetcd", "charts", "deploy", "tools", "examples")
        for file in (ROOT / folder).rglob("*.py")
        if any(map((source := file.read_text()).__contains__, words)) and is_strict(source)
    }
    assert strict == set(EXEMPT), "clear VERIFY_X509_STRICT, or call accept_chains_like_go"


def test_the_check_finds_a_library_that_makes_its_own_context():
    assert is_strict("lightkube.Client(config)")
    assert is_strict("urllib.request.urlopen(url)")
    assert not is_strict(
        "c = ssl.create_default_context(); c.verify_flags &= ~ssl.VERIFY_X509_STRICT"
    )
