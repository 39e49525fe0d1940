"""`python -m tools.suites.commands [--show] NAME`: runs or prints the commands of a suite.

Make builds the suite's prerequisites first, and passes its variables in the environment. The commands are shell
lines, because variables such as PYTEST and DRIVER hold shell words.
"""

from __future__ import annotations

import argparse
import os
import shlex
import signal
import sys

from tests.tiers import COMPILED_UNITS

#: The variables that change what a suite tests. The gate ignores those of its caller.
VARIABLES = (
    *("SEED", "FIRST_SEED", "COUNT", "STEPS", "ROUNDS", "DRAW", "MINUTES", "LOCK", "TURN"),
    *("MATCH", "ROW", "CASE", "STORY", "BOUND", "TARGET", "CELL", "PARTS", "PYTEST", "DEBIAN"),
    *("MILD", "UPGRADE", "MEETING", "REPAIR", "STALL", "ELECTION", "CLUSTER", "MEMBERS"),
    *("SURROUNDINGS", "SYSTEMS", "PROGRAMS", "DRIVER", "JOBS", "JSON", "KEEP", "FRESH"),
    *("SETUPS", "WORKLOADS", "SWEEP", "DELAYS", "HYPOTHESIS_PROFILE", "ZETCD_COMPILE"),
)
#: These run once more on the wheel, without its C extension.
NO_EXTENSION_TESTS = (
    "tests/unit/common/test_compiled.py::test_the_modules_are_what_the_environment_says_that_they_are",
    "tests/unit/runtime/{sockets,test_mailbox.py}",
    "tests/integration/test_single_node.py",
)

PYTHON = shlex.quote(sys.executable)
#: Selects the compiled build. PYTHONSAFEPATH stops the source tree from shadowing it.
COMPILED = 'PYTHONSAFEPATH=1 PYTHONPATH="$PWD/build/release:$PWD"'
APISERVER = '"${APISERVER:-$PWD/build/apiserver/bin/kube-apiserver}"'
NEED_APISERVER = f"[ -x {APISERVER} ] || tools/conda.sh apiserver"
NEED_HELM = (
    'export PATH="$PATH:$PWD/build/helm/bin"',
    "type helm shellcheck lua actionlint >/dev/null 2>&1 || tools/conda.sh helm",
)
WEED = '"${WEED:-$PWD/build/seaweedfs/bin/weed}"'


def given(name: str) -> str:
    """Return a variable of make, which is empty unless it was set."""
    assert name in VARIABLES, name
    return os.environ.get(name, "").strip()


def options(*names: str) -> str:
    """Turn ``ROW=3`` into ``--row 3``."""
    return " ".join(f"--{name.lower()} {given(name)}" for name in names if given(name))


def switches(*names: str) -> str:
    """Turn ``KEEP=1`` into ``--keep``."""
    return " ".join(f"--{name.lower()}" for name in names if given(name))


def each_word(name: str, prefix: str) -> str:
    """Put a prefix before each word of a variable."""
    return " ".join(prefix + word for word in given(name).split())


def match(option: str = "--match") -> str:
    """Pass MATCH as one argument."""
    return f"{option} {shlex.quote(given('MATCH'))}" if given("MATCH") else ""


def seed(option: str = "--seed", default: str = "") -> str:
    """Pass the first seed."""
    first = given("SEED") or given("FIRST_SEED") or default
    return f"{option} {first}" if first else ""


def seeds(count: int, first: int = 1) -> str:
    """Pass a range of seeds. SEED replays one seed, whereas FIRST_SEED moves the whole range."""
    return f"{seed(default=str(first))} --count {given('COUNT') or (1 if given('SEED') else count)}"


def on_build(*, always_compiled: bool = False) -> str:
    """Return the Python that runs the compiled wheel, which users install, unless ZETCD_COMPILE is 0."""
    if given("ZETCD_COMPILE") == "0" and not always_compiled:
        return PYTHON
    return f"env {COMPILED} ZETCD_IS_COMPILED=1 {PYTHON}"


def suite(module: str, *arguments: str) -> str:
    """Run a suite of real members, which also fails if an actor crashes."""
    return " ".join([f"{on_build()} -m tests.crashes {module}", *arguments])


def model(module: str, *arguments: str) -> str:
    """Run a suite on the sources."""
    return " ".join([f"{PYTHON} -m {module}", *arguments])


def pytest(*arguments: str, python: str = "") -> str:
    """Run pytest on the build, or with the given Python."""
    start = f"{python} -m pytest" if python else f"{on_build()} -m pytest -o pythonpath="
    return " ".join([start, *arguments, given("PYTEST")])


def workers() -> str:
    """Run test files side by side."""
    return f"-n {given('JOBS') or 3}"


def shares(*commands: str) -> list[str]:
    """Allow PYTEST to select no test in some of a suite's runs of pytest."""
    return [f"{each} || [ $? = 5 ]" if given("PYTEST") else each for each in commands]


def bench(*arguments: str) -> list[str]:
    """Run a benchmark on the wheel, or on the sources if the wheel cannot be compiled."""
    warning = 'echo "zetcd: measuring the uncompiled sources, which use up to twice as much CPU"'
    if given("ZETCD_COMPILE") == "0":
        return [warning, model("bench", *arguments)]
    build = f"make --silent build/release/.stamp || {{ rm -rf build/release; {warning}; }}"
    return [build, f"env {COMPILED} {model('bench', *arguments)}"]


def _tiers() -> dict[str, str | list[str]]:
    compiled = on_build(always_compiled=True)
    units = f"not {'overlapping' if given('PYTEST') else 'slow'} and not interpreted"
    profile = given("HYPOTHESIS_PROFILE") or "ci"
    return {
        "test-extended": shares(
            pytest(workers(), '-m "(slow or integration) and not overlapping and not interpreted"')
        ),
        "test-interpreted": shares(
            pytest(workers(), '-m "slow and not overlapping and interpreted"', python=PYTHON)
        ),
        "test-overlapping": shares(
            *NEED_HELM,
            pytest(workers(), '-m "overlapping and not interpreted"'),
            pytest(workers(), '-m "overlapping and (interpreted or charts)"', python=PYTHON),
        ),
        "test-compiled": pytest(
            workers(), f'-o pythonpath= -m "{units}"', *COMPILED_UNITS, python=compiled
        ),
        "test-no-extension": pytest(
            f"{workers()} -o pythonpath=",
            *NO_EXTENSION_TESTS,
            python=f"env ZETCD_EXTENSION=0 {compiled}",
        ),
        "test-properties": pytest(
            f"{workers()} --timeout 3600 {seed('--hypothesis-seed')} tests/property",
            python=f"env HYPOTHESIS_PROFILE={profile} {PYTHON}",
        ),
        "test-races": "env ZETCD_ALL_ROUNDS=1 "
        + pytest("tests/integration/etcd_api/test_{auth,auth_members,passwords}.py"),
        "fresh": f".ci/fresh {given('DEBIAN')}",
    }


def _models() -> dict[str, str | list[str]]:
    kinds = switches("MILD", "UPGRADE", "MEETING", "REPAIR", "STALL", "ELECTION")
    times = each_word("COUNT", "--times ")
    return {
        "sim": model("tests.simulation", seeds(100, first=2001), kinds, options("STORY")),
        "sim-operator": model("tests.simulation.operator", seeds(2000)),
        "search": [
            *([] if given("STORY") or given("BOUND") else [model("tests.search.cutover")]),
            model("tests.search", given("STORY"), each_word("BOUND", "--bound ")),
        ],
        "fuzz": model("tests.fuzz", options("TARGET"), seed(), options("COUNT")),
        "fuzz-pipes": model("tests.fuzz.pipes.programs", seed(), times),
        "bit-flips": f"{on_build()} -m tests.unit.runtime.lmdb.bit_flips {seeds(10_000)}",
        "mutants": model("tests.mutants", match(), options("JOBS")),
    }


def _faults() -> dict[str, str | list[str]]:
    return {
        "compare": suite(
            "tests.rig compare",
            *(
                options("SYSTEMS"),
                options("CELL"),
                seed(),
                options("COUNT"),
                switches("KEEP", "FRESH"),
            ),
            "--sources" if given("ZETCD_COMPILE") == "0" else "",
        ),
        "robustness": suite(
            "tests.robustness",
            *(options("ROW", "ROUNDS"), seed(), match(), switches("JSON", "KEEP")),
            options("DRAW", "PROGRAMS", "SURROUNDINGS"),
        ),
        "lifecycle": suite("tests.lifecycle", seeds(20), options("STEPS", "SURROUNDINGS", "JOBS")),
        "test-surroundings": pytest("-v tests/surroundings"),
        "damage": suite("tests.robustness.damage", seeds(200)),
        "disk-faults": suite("tests.robustness.disk_faults", seeds(50)),
        "layouts": suite(
            "tests.rig layouts",
            *(seeds(30), options("JOBS", "SYSTEMS"), each_word("ROW", "--")),
            *(options("CASE"), switches("KEEP")),
        ),
        "cutovers": suite("tests.robustness.cutover", seeds(50)),
        "test-migration": pytest(
            '-v -m "cutovers or sources" tests/manual/test_migrate.py',
            "tests/integration/{test_second_region,standby/test_sources}.py",
        ),
        "failovers": [
            NEED_APISERVER,
            suite(
                "tests.robustness.failover",
                f"--apiserver {APISERVER} --members {given('MEMBERS') or 3} {seeds(3)}",
            ),
        ],
        "applications": [
            NEED_APISERVER,
            f"env APISERVER={APISERVER} "
            + suite(
                "tests.applications",
                *(each_word("CELL", "--cell "), options("SYSTEMS", "JOBS"), switches("KEEP")),
            ),
        ],
        "test-sources": _sources(),
        "test-recovery": pytest(
            "-xv -m systemd tests/manual/test_{recovery,drills,missing_disk}.py"
        ),
        "test-setup": pytest(
            "-xv -m systemd tests/manual/test_{setup,standby,sequences,playbooks}.py"
        ),
        "setup-sequences": suite("tests.manual.sequences", seeds(20)),
        "disasters": suite("tests.manual.sequences --disasters", seeds(84)),
        "test-frameworks": pytest("-v -m frameworks tests/frameworks"),
        "test-load": suite("tests.rig load", match()),
    }


def _sources() -> list[str]:
    marked = '-m "sources or cutovers or integration"'
    of_etcd = pytest(marked, '-k "not zetcd_source and not test_member" tests/integration/standby')
    cutover = suite("tests.robustness.cutover", seed())
    earlier = [
        f"env ZETCD_TEST_ETCD={version} {command}"
        for version in ("3.5", "3.6")
        for command in (of_etcd, cutover)
    ]
    return [*earlier, pytest(marked, "tests/integration/standby"), cutover]


def _clients_and_platforms() -> dict[str, str | list[str]]:
    native = f"tests/integration/native_clients {match('-k')}"
    driver = f"-- {given('DRIVER')}" if given("DRIVER") else ""
    return {
        "protocol": suite(
            "protocol.conformance", switches("CLUSTER"), options("LOCK"), seed(), match(), driver
        ),
        "test-clients": pytest("-v", native),
        "test-install": pytest('-v -m "built or clients"', native),
        "command-lines": suite("tests.differential.tools", seeds(5000), options("JOBS")),
        "clients": [
            NEED_APISERVER,
            f"env APISERVER={APISERVER} {pytest('-m clients -v tests/integration/etcd_api')}",
        ],
        "test-s3": [
            f"[ -x {WEED} ] || tools/conda.sh seaweedfs",
            f"env WEED={WEED} {pytest('tests/integration/test_backup_s3.py')}",
        ],
        "test-console": pytest("tests/console"),
        "console-pictures": model("tests.console.pictures"),
        "charts": [
            *NEED_HELM,
            "actionlint .github/workflows/*.yml",
            pytest(workers(), '-m "charts and not overlapping" tests/charts', python=PYTHON),
        ],
        "test-compose": pytest("-v -m compose tests/compose", python=PYTHON),
        "test-vm": pytest("-v -m vm tests/vm", match("-k"), python=PYTHON),
        "test-kubernetes": pytest(
            "-v -m kubernetes tests/kubernetes", match("-k"), options("TURN"), python=PYTHON
        ),
    }


def _benchmarks() -> dict[str, str | list[str]]:
    program, rounds = f"--program {APISERVER}", options("ROUNDS")
    loads = f"short {given('WORKLOADS')}" if given("WORKLOADS") else f"curve {given('SETUPS')}"
    words = given("SWEEP").split()
    kind = "fsync" if "fsync" in words else "sweep"
    return {
        "bench": bench(loads, rounds),
        "bench-sweep": [
            model("bench check", kind),
            *bench(kind, *(each for each in words if each != "fsync")),
        ],
        # Make has built the wheel, so published figures never fall back to the sources.
        "bench-release": [NEED_APISERVER, bench("release", program, given("PARTS"))[-1]],
        "bench-production": bench("production", given("PARTS"), rounds),
        "bench-apiserver": [NEED_APISERVER, *bench("apiserver", program, rounds)],
        "bench-control-plane": [
            NEED_APISERVER,
            *bench("control_plane", program, options("DELAYS")),
        ],
        "bench-standby": [NEED_APISERVER, *bench("standby", program)],
        "bench-distance": bench("distance"),
        "soak": [NEED_APISERVER, *bench("soak", program, options("MINUTES"))],
    }


def scripts() -> dict[str, list[str]]:
    """Return each suite's shell lines."""
    found = _tiers() | _models() | _faults() | _clients_and_platforms() | _benchmarks()
    return {name: [lines] if isinstance(lines, str) else lines for name, lines in found.items()}


def main() -> None:
    """Become the shell that runs the suite. Bash in turn becomes its last command, which so receives signals."""
    known = scripts()
    parser = argparse.ArgumentParser(prog="python -m tools.suites.commands", description=__doc__)
    parser.add_argument("--show", action="store_true", help="print the commands, and run nothing")
    parser.add_argument("name", choices=known, metavar="NAME")
    arguments = parser.parse_args()
    *first, last = known[arguments.name]
    script = "\n".join([*first, last if last.endswith("= 5 ]") else f"exec {last}"])
    if arguments.show:
        print(script)
        return
    # Python ignores these signals, and the commands would inherit that.
    for each in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(each, signal.SIG_DFL)
    os.execv("/bin/bash", ["/bin/bash", "-eu", "-o", "pipefail", "-c", script])


if __name__ == "__main__":
    main()
