"""Checks where ``lazy import`` is required, and where it is forbidden."""

import ast
import tomllib
from pathlib import Path

import grimp

from hatch_build import chosen

ROOT = Path(__file__).parents[2]
#: The last steps of the commands that start a member. They and their callers may use lazy names before the fork, and
#: tests/integration/test_late_imports.py checks that none is used later.
LAUNCHERS = {"zetcd.commands.supervise", "zetcd.commands.etcd.new_cluster"}


def imports_in(node):
    return [each for each in ast.walk(node) if isinstance(each, ast.Import | ast.ImportFrom)]


def lazy_imports(paths):
    return [
        f"{path.relative_to(ROOT)}:{each.lineno}"
        for path in sorted(paths)
        if "lazy " in (text := path.read_text())
        for each in imports_in(ast.parse(text))
        if each.is_lazy
    ]


def files_run_by(module):
    """Return the source files of a module and of its parent packages."""
    parts = module.split(".")
    stems = [ROOT.joinpath(*parts[: length + 1]) for length in range(len(parts))]
    files = (file for each in stems for file in (each / "__init__.py", each.with_suffix(".py")))
    return set(filter(Path.is_file, files))


def test_no_module_of_a_member_has_a_lazy_import():
    graph = grimp.build_graph("zetcd", cache_dir=None)
    # The supervisor imports the actors by name.
    modules = LAUNCHERS | graph.find_descendants("zetcd.actors")
    waiting = [*modules]
    while waiting:
        found = graph.find_modules_directly_imported_by(waiting.pop()) - modules
        modules |= found
        waiting += found
    files = {file for each in modules - LAUNCHERS for file in files_run_by(each)}
    assert ROOT / "zetcd/supervisor.py" in files
    assert not lazy_imports(files), "the first use would read a disk that may be stalled"


def test_no_compiled_module_has_a_lazy_import():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    hook = project["tool"]["hatch"]["build"]["targets"]["wheel"]["hooks"]["custom"]
    files = [ROOT / each for each in chosen(ROOT, hook["compile"], hook["compile-except"])]
    assert not lazy_imports(files), "mypyc would silently compile it as an ordinary import"


def test_commands_and_the_client_import_nothing_inside_functions():
    found = [
        f"{path.relative_to(ROOT)}:{each.lineno}"
        for folder in ("zetcd/commands", "zetcd/client")
        for path in sorted((ROOT / folder).rglob("*.py"))
        for function in ast.walk(ast.parse(path.read_text()))
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        for each in imports_in(function)
    ]
    assert not found, "write `lazy import` at the top of the file"
