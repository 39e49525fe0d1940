"""Checks that no decision about data takes an unreadable file for a missing one, in zetcd or in a chart's script."""

import ast
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: These methods of a path, and functions of `os`, `os.path` and `glob`, take every error for a missing file.
HIDING = {"exists", "lexists", "is_dir", "is_file", "is_symlink", "glob", "iglob", "rglob"}
HIDING |= {"isdir", "isfile", "islink"}
#: The modules and functions that may use them, by the reason.
EXEMPT = {
    "only words a message, or chooses what to show": (
        *("commands/etcd_image", "commands/manual", "commands/status", "commands/recovery/steps"),
        *("common/extras", "runtime/files/key_text", "runtime/listening", "setup/checks"),
        *("setup/standby/next_steps", "supervision/service", "offline/owner:give_to_owner_of"),
        "commands/zetcdutl/files:store_in",
    ),
    "reads /proc or /sys": (
        *("commands/bench/neighbours", "commands/standby/etcd_process", "standby/bypass"),
        *("commands/zetcdctl/job_steps", "runtime/lmdb/trust:_file_system"),
    ),
    "looks for a socket, a program or the system's authorities": (
        *("commands/etcd/root_password", "common/client_tls", "runtime/processes/process"),
        *("runtime/standby_socket", "supervision/control", "supervision/status_query"),
        *("config/loading:used_fallback_runtime_dir", "supervisor"),
    ),
    "meets the error at its next step": (
        *("backup/stores/age_keys", "commands/zetcdctl/etcd_defaults"),
        *("commands/zetcdctl/quick_grpc", "runtime/files/given_directories"),
        "commands/backup/sources:snapshot_of",
    ),
    "at worst leaves a leftover, or wastes work": (
        *("backup/base_schedule", "backup/stores/directory:remove_leftovers"),
        *("runtime/lmdb/memory_directory", "setup/install:prepare_user"),
    ),
    "asks a DirEntry, which raises": ("backup/stores/directory:_objects_in",),
}


def hiding_uses(node, function=""):
    """Yield each use of such a method or function, with the name of the function that contains it."""
    function = function or (node.name if isinstance(node, ast.FunctionDef) else "")
    is_call = isinstance(node, ast.Call)
    # `exists` is also the name of some fields, so a mere reference counts only if it names its owner.
    for each in (node.func, *node.args) if is_call else ():
        if isinstance(each, ast.Attribute):
            owner = ast.unparse(each.value)
            is_used = each is node.func or owner in ("Path", "os.path")
            if is_used and (each.attr in HIDING or (owner, each.attr) == ("os", "walk")):
                yield each, function
    for each in ast.iter_child_nodes(node):
        yield from hiding_uses(each, function)


def uses_by_place():
    for file in (*ROOT.glob("zetcd/**/*.py"), *ROOT.glob("charts/**/*.py")):
        module = str(file.relative_to(ROOT).with_suffix("")).removeprefix("zetcd/")
        for use, function in hiding_uses(ast.parse(file.read_bytes())):
            yield file, use, {module, f"{module}:{function}"}


def test_no_decision_about_data_takes_an_unreadable_file_for_a_missing_one():
    exempt, uses = set().union(*EXEMPT.values()), list(uses_by_place())
    found = [f"{file}:{use.lineno}" for file, use, places in uses if not places & exempt]
    assert not found, "use zetcd.common.presence"
    assert not exempt.difference(*(places for _, _, places in uses)), "remove it from EXEMPT"


def test_the_check_finds_calls_and_references_but_no_fields():
    code = "a.exists(); filter(Path.is_dir, b); os.walk(c); any(d.glob('*')); print(e.exists)"
    found = [use.attr for use, _ in hiding_uses(ast.parse(code))]
    assert found == ["exists", "is_dir", "walk", "glob"]
