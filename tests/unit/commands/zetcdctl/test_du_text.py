"""Tests for the human-readable output of the du command."""

from __future__ import annotations

import subprocess

import pytest

from tests.wording import mentions
from zetcd.api.sizes import LargestChildren
from zetcd.commands.zetcdctl.du_text import du_lines, progress_text
from zetcd.messages.browse import ChildSize, SizesRequest, SizesResponse
from zetcd.messages.kv import ResponseHeader


def lines_of(total, *children, separator=b"/"):
    largest = LargestChildren(SizesRequest(total.key, separator), 2)
    largest.add(SizesResponse(ResponseHeader(1, 1), total, children, len(children)))
    return du_lines(largest, separator)


def test_the_table_has_the_largest_children_then_the_others_and_the_total():
    assert lines_of(
        ChildSize(b"", True, 1_203, 4_096, 9, 4_096),
        ChildSize(b"a\x1b[2J\xff", False, 1, 24, 9, 2_024),
        ChildSize(b"b", False, 1, 1_000),
        ChildSize(b"c", False, 1, 24),
        ChildSize(b"jobs/", True, 1_200, 3_048, 0, 2_072),
    ) == [
        "   SIZE  SHARE   KEYS     LIVE  OLD REVISIONS  HISTORY  NAME",
        "5.0 KiB   62 %  1,200  3.0 KiB              0  2.0 KiB  jobs/",
        "2.0 KiB   25 %      1     24 B              9  2.0 KiB  a\\x1b[2J\\xff",
        "1.0 KiB   12 %      2  1.0 KiB              0      0 B  (2 others)",
        "8.0 KiB  100 %  1,203  4.0 KiB              9  4.0 KiB  (total)",
        "",
        "For a breakdown of the largest prefix, run:",
        "    zetcdctl du jobs/",
    ]


@pytest.mark.parametrize("prefix", [b"a b'$HOME:", b"-x:", b"\x1b\n\\'\xff:"])
def test_a_shell_reads_the_next_command_as_the_largest_prefix(prefix):
    child = ChildSize(prefix, True, 1, 9)
    *_, command = lines_of(ChildSize(b"", True, 1, 9), child, separator=b":")
    script = 'zetcdctl() { printf "%s|" "$@"; }; ' + command
    passed = subprocess.run(["bash", "-c", script], capture_output=True, check=True).stdout
    assert command.isprintable()
    assert passed == b"du|--separator=:|" + b"--|" * prefix.startswith(b"-") + prefix + b"|"


def test_a_prefix_without_keys_is_said_to_be_empty():
    (line,) = lines_of(ChildSize(b"a/", True))
    assert mentions(line, "No readable key", "a/")


def test_the_progress_is_the_share_of_the_live_keys():
    assert progress_text(ChildSize(b"", True, 1_000, 2_048), 3_000) == (
        "25%: 1,000 keys, 2.0 KiB so far"
    )
