"""Checks that zetcd uses no function that a supported Python lacks, or in which it hides errors."""

import re
from pathlib import Path

#: conda-forge's Pythons are built for glibc 2.17.
MISSING = re.compile(r"\b(?:os|signal)\.(?:memfd_create|copy_file_range|pidfd_\w+)\b")
#: Since Python 3.14, these methods of a path take every error for a missing file.
HIDING = re.compile(r"\.(?:exists|is_dir|is_file)\(\)")
#: These modules found a member, or overwrite or delete files, if they find none.
DECIDING = (
    *("commands/etcd/new_cluster", "commands/etcd/running", "commands/etcd/volumes"),
    *("config/loading", "offline/rejoin", "offline/restore", "supervision/identity"),
    *("runtime/files/etcd_files", "runtime/files/runtime_directory", "runtime/files/stamps"),
    *("runtime/lmdb/places", "setup/credentials", "setup/found", "setup/host", "setup/install"),
)


def test_no_decision_about_data_takes_an_unreadable_file_for_a_missing_one():
    package = Path(__file__).parents[2] / "zetcd"
    found = [each for each in DECIDING if HIDING.search((package / f"{each}.py").read_text())]
    assert not found, "use zetcd.common.presence"


def test_no_module_uses_a_function_that_conda_forge_lacks():
    sources = Path(__file__).parents[2].glob("zetcd/**/*.py")
    assert not [(each, name) for each in sources for name in MISSING.findall(each.read_text())]
