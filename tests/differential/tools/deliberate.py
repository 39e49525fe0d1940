"""The deliberate differences between our tools and etcd's. Each name is a row of a table in docs/coding/zetcdctl.md."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from tests.differential.tools.lines import DAMAGED, DEAD_URL, Line
from tests.differential.tools.stage import Outcome


class Met(NamedTuple):
    """A line whose outcomes differ."""

    line: Line
    ours: Outcome
    theirs: Outcome

    @property
    def format(self) -> str:
        return ["simple", *self.line.values("write-out")][-1]

    @property
    def we_refuse(self) -> bool:
        """Whether our tool failed, and changed nothing."""
        return not (self.ours.succeeded or self.ours.state or self.ours.files)

    @property
    def only_we_accept(self) -> bool:
        return self.ours.succeeded and not self.theirs.succeeded

    def is_same_without(self, pattern: str, *commands: str) -> bool:
        """Return whether the line runs one of the commands, and only the parts of stdout that match differ."""
        ours, theirs = (
            each._replace(stdout=re.sub(pattern, "", each.stdout))
            for each in (self.ours, self.theirs)
        )
        return self.line.command.startswith(commands) and not ours.differs_in(theirs)


def _only_theirs_leaves(met: Met, part: str) -> bool:
    return met.ours.differs_in(met.theirs) == [part] and not getattr(met.ours, part)


DELIBERATE: dict[str, Callable[[Met], bool]] = {
    # These three excuse nothing. etcd's tool runs a line that spells out what ours must do.
    "a flag and its variable are both set": lambda _: False,
    "a number has a leading zero": lambda _: False,
    "the variable of a switch is `yes` or `on`": lambda _: False,
    "`-w protobuf`": lambda met: met.we_refuse and met.format == "protobuf",
    "the command lacks the output format": lambda met: (
        met.we_refuse and "not supported as output format" in met.theirs.stderr
    ),
    "an argument too many": lambda met: (
        met.we_refuse and met.line.has_surplus and "argument" in met.ours.stderr
    ),
    "the borders of `-w table`": lambda met: (
        met.format == "table" and met.is_same_without(r"(?m)^[+┌├└].*\n?|[|│]|\n", "")
    ),
    "`-w json` or `fields` in `compaction` and `alarm disarm`": lambda met: (
        met.format in ("json", "fields")
        and met.is_same_without("(?s).*", "compaction", "alarm disarm")
    ),
    "`-w fields` in `endpoint health` and `endpoint status`": lambda met: (
        met.format == "fields" and met.is_same_without('"RaftTerm" : #\n|"', "endpoint")
    ),
    "the name in `member add` is empty, is taken, or contains `,` or `=`": lambda met: (
        met.we_refuse and "invalid member name" in met.ours.stderr
    ),
    "`-w fields` in `member add`": lambda met: (
        (met.line.command, met.format) == ("member add", "fields")
        and met.only_we_accept
        and met.ours.state == met.theirs.state
    ),
    "`-w fields` in `member list`": lambda met: (
        met.format == "fields" and met.is_same_without('"Revision" : 0\n', "member list")
    ),
    "`-w fields` with `--hex`": lambda met: (
        met.format == "fields"
        and bool(met.line.values("hex"))
        and met.is_same_without(r'(?m)^("(\w*ID|Lease|Leader)" : .*|"Revision" : 0)\n', "")
    ),
    "a file of a TLS flag is missing, but not needed": lambda met: (
        met.only_we_accept and "missing.pem" in met.theirs.stderr
    ),
    "`snapshot save` gets the same endpoint twice": lambda met: (
        met.only_we_accept
        and "one selected node" in met.theirs.stderr
        and DEAD_URL not in str(met.line)
    ),
    "`snapshot restore` has no `--initial-cluster`": lambda met: (
        met.only_we_accept
        and not met.line.values("initial-cluster")
        and bool(re.search("initial.cluster", met.theirs.stderr.rpartition("Error: ")[2]))
    ),
    "an endpoint is unhealthy": lambda met: (
        met.format in ("json", "fields", "table")
        and not met.ours.succeeded
        and met.ours.stdout.count("false") == met.theirs.stdout.count("false")
        and met.is_same_without("(?s).*", "endpoint health")
    ),
    "a switch precedes the command of `etcdutl`": lambda met: (
        met.only_we_accept and met.line.tool == "etcdutl" and "unknown command" in met.theirs.stderr
    ),
    "a list of endpoints has an empty item": lambda met: (
        met.line.command.startswith(("endpoint", "defrag"))
        and any("" in each.split(",") for each in met.line.values("endpoints"))
        and bool(met.ours.stdout)
    ),
    "a TTL has a unit, or that of `lease grant` is hexadecimal": lambda met: (
        met.only_we_accept
        and (
            "10m" in met.line.words or ("bad TTL" in met.theirs.stderr and "0x10" in met.line.words)
        )
    ),
    "a password prompt": lambda met: met.is_same_without(
        r"(?m)^(Type p|P)assword of .*\n", "user add"
    ),
    "`get --stream` has a sort order or a revision filter": lambda met: (
        met.only_we_accept and "RangeStream does not support" in met.theirs.stderr
    ),
    "`get --count-only -w json`": lambda met: (
        met.only_we_accept and met.format == "json" and "--count-only is only" in met.theirs.stderr
    ),
    "`-w json` or `fields` in `watch`": lambda met: (
        met.format in ("json", "fields")
        and met.is_same_without(r',"CancelReason":""|"revision":\d+|"Revision" : \d+', "watch")
    ),
    "the job of `lock` ends": lambda met: (
        met.line.command == "lock"
        and _only_theirs_leaves(met, "state")
        and met.theirs.state == "leases 2"
    ),
    "`snapshot restore` succeeds": lambda met: met.is_same_without(
        r"(?s)^Restored .*", "snapshot restore"
    ),
    "`snapshot restore` fails": lambda met: met.we_refuse and _only_theirs_leaves(met, "files"),
    "`snapshot status` or `hashkv` reads a file with a wrong hash": lambda met: (
        met.we_refuse
        and met.line.command in ("snapshot status", "hashkv")
        and DAMAGED in met.line.words
    ),
}


class Script(NamedTuple):
    """A shell script that shows a difference, and its output with each tool as ``$CTL``."""

    text: str
    ours: str
    theirs: str


_MIRROR = """
$CTL put from/k v --lease "$($CTL lease grant 600 | cut -d' ' -f2)" >&2
$CTL make-mirror --prefix from/ --dest-prefix to/ "$ETCDCTL_ENDPOINTS" >&2 &
until $CTL get to/k | grep -q v; do sleep 0.1; done
kill $!; wait $!; code=$?
"""
_PASSWORD = """
echo 'two words' | $CTL user add root --interactive=false >&2; $CTL auth enable >&2
for each in 'two words' two; do $CTL --user "root:$each" auth disable >&2 && echo "$each" && break; done
"""

#: The differences that no generated line shows. Those without a script need a signal, an outage or a long wait.
IN_SCRIPTS: dict[str, Script | None] = {
    "SIGINT or SIGTERM while `lock` or `elect` waits": None,
    "a signal while the job of `lock` runs": None,
    "a signal kills the job": Script("$CTL lock l -- sh -c 'kill $$'; echo $?", "143", "255"),
    "the job reads stdin": Script("echo typed | $CTL lock l cat", "typed", ""),
    "the lock is lost under a job": Script(
        "$CTL lock l -- sh -c '$CTL del $ETCD_LOCK_KEY' >&2; echo $?", "1", "0"
    ),
    "the default TTL of a job's lock": Script(
        "$CTL lock l -- sh -c '$CTL lease timetolive ${ETCD_LOCK_KEY#l/}' | grep -o 'TTL([0-9]*s)'",
        "TTL(60s)",
        "TTL(10s)",
    ),
    "the key of `lock` or `elect` is deleted": None,
    "the lease of `lease keep-alive` ends": Script(
        "$CTL lease keep-alive 1 >&2; echo $?", "1", "0"
    ),
    "the first renewal of `lease keep-alive` gets no answer": None,
    "SIGINT in other commands, such as `watch`, `lease keep-alive`, `make-mirror` and `defrag`": None,
    "the member of `snapshot save` has no quorum": None,
    "SIGINT in `snapshot save`": None,
    "SIGINT in `check perf`": None,
    "the output is a closed pipe": None,
    "the output is on a full disk": Script("$CTL version >/dev/full; echo $?", "6", "0"),
    "the input of `txn` goes on after the third section": Script(
        r"input=$(mktemp); printf '\n\n\nput k v\n' >$input; $CTL txn <$input >&2; echo $?; rm $input",
        "3",
        "0",
    ),
    "the input of `watch -i` ends after a whole line": None,
    "`user add` or `user passwd` with `--interactive=false`": Script(_PASSWORD, "two words", "two"),
    "`make-mirror` copies a leased key": Script(
        f"{_MIRROR} $CTL get to/k -w json | grep -c lease; $CTL del to/k >&2", "1", "0"
    ),
    "the destination of `make-mirror` has keys": Script(
        '$CTL put full/k v >&2; timeout 10 $CTL make-mirror --prefix none/ --dest-prefix full/ "$ETCDCTL_ENDPOINTS"; '
        "echo $?",
        "1",
        "124",
    ),
    "SIGTERM in `make-mirror`": Script(f"{_MIRROR} echo $code; $CTL del to/k >&2", "5", "143"),
    "a member's name in the output of `member add` has characters such as `$`": Script(
        "$CTL member add '$a' --learner --peer-urls=http://127.0.0.1:9 | grep ^ETCD_NAME",
        "ETCD_NAME='$a'",
        'ETCD_NAME="$a"',
    ),
    "`user passwd` names a user that cannot log in with a password": None,
    "a new password is empty": Script(
        "$CTL user add e --interactive=false </dev/null >&2; echo $?", "128", "0"
    ),
    "the input of `put` or `txn` exceeds 256 MiB": None,
}
