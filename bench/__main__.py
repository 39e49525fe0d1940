"""The command-line interface for `python -m bench …`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from pathlib import Path

from bench import experiments, tls
from bench.curve import SETUPS, run_curve
from bench.drivers import DriverFailed
from bench.fsync import WITHOUT_GO, run_fsync
from bench.guard import ROOT, RUNS_DIR, Refused, clean, existing_directory, interruptible, only_one
from bench.peers.build import BuildFailed, BuildUnavailable, require_go
from bench.report import write_report
from bench.report.publishing import directory_of, publish
from bench.results import Session, from_json
from bench.scenarios import SCENARIOS, Size, run_scenarios
from bench.session import ETCD, NATIVE, ZETCD, Options, new_session, run_rounds
from bench.summary import missing_results
from bench.sweep import command as sweep_command
from bench.sweep.cases import OVERVIEW
from bench.systems import ClusterFailed
from bench.systems.device import device_missing
from bench.systems.slow_disk import require_slow_disks
from bench.workloads import WORKLOADS, chosen

#: Time budget for the short benchmark suite on two cores, including report generation.
_SHORT_MINUTES = 9.0
_SHORT_SECONDS = 2.5
_SWEEP_SECONDS = 10.0
#: Fourteen runs of this length, with their starts and stops, fit into five minutes on a small machine.
_FSYNC_SECONDS = 8.0
_CURVE_SECONDS = 1.5
_REPEATS = 5


def _directory(arguments: argparse.Namespace, part: str) -> Path:
    if arguments.output is not None:
        return Path(arguments.output)
    return directory_of(part)


def _options(arguments: argparse.Namespace) -> Options:
    return Options(
        rounds=arguments.rounds,
        seconds=arguments.seconds,
        warmup_seconds=arguments.warmup,
        base_port=arguments.base_port,
        runs_dir=arguments.dir,
        minutes_max=arguments.minutes,
        systems=tuple(arguments.systems.split(",")),
        repeats=getattr(arguments, "repeats", 0),
        is_tls=arguments.is_tls,
        say=lambda line: print(line, flush=True),
    )


def _measure(
    arguments: argparse.Namespace, part: str, run: Callable[[Session, Options], None]
) -> int:
    """Run one part of the benchmark, clean up, and report the results even if the run failed."""
    options = _options(arguments)
    code = 0
    with interruptible(), only_one(options.runs_dir):
        session = new_session(options)
        if not options.systems:
            reasons = "; ".join(dict.fromkeys(session.absent.values()))
            raise Refused(f"neither system can be measured here: {reasons}")
        try:
            run(session, options)
        except KeyboardInterrupt:
            session.failures.append("interrupted: the results are incomplete")
            code = 130
    session.failures += missing_results(session)
    directory = _directory(arguments, part)
    if session.failures and (directory / "results.json").exists():
        # An incomplete run must not replace earlier results.
        directory /= "interrupted" if code else "failed"
    write_report(session, directory)
    for failure in session.failures:
        print(f"bench: {failure.splitlines()[0].removesuffix(':')}", file=sys.stderr)
    return code or int(bool(session.failures))


def _run(arguments: argparse.Namespace) -> int:
    workloads = chosen(arguments.names, is_short=arguments.command == "short")
    return _measure(
        arguments,
        arguments.command,
        lambda session, options: run_rounds(session, workloads, options),
    )


def _curve(arguments: argparse.Namespace) -> int:
    names = list(dict.fromkeys(arguments.names or SETUPS))
    if unknown := [name for name in names if name not in SETUPS]:
        raise ValueError(f"no such set-up: {', '.join(unknown)}; choose from {', '.join(SETUPS)}")
    return _measure(arguments, "curve", lambda session, options: run_curve(session, names, options))


def _sweep(arguments: argparse.Namespace) -> int:
    part = OVERVIEW if arguments.cases == [OVERVIEW] else "sweep"
    return _measure(arguments, part, sweep_command.work_of(arguments))


def _fsync(arguments: argparse.Namespace) -> int:
    for name in ("rounds", "seconds"):
        if not (value := getattr(arguments, name)) > 0:
            raise ValueError(f"--{name} is {value}; it must be above 0")
    known = (ETCD, ZETCD, NATIVE)
    if unknown := [each for each in arguments.systems.split(",") if each not in known]:
        raise ValueError(f"no such system: {unknown[0]!r}; choose from {', '.join(known)}")
    require_slow_disks()
    return _measure(arguments, "fsync", run_fsync)


def _check(arguments: argparse.Namespace) -> int:
    """Check a benchmark's tools, so that make can stop before it spends minutes on compiling."""
    print("bench: checking the C compiler and Go", flush=True)
    if arguments.benchmark == "fsync" or device_missing():
        require_slow_disks()
    try:
        require_go("loadgen")
    except (BuildUnavailable, BuildFailed) as error:
        if arguments.benchmark != "fsync":
            raise Refused(f"{error}, or run `make suite NAME=bench-sweep SWEEP=fsync`") from error
        print(f"bench: {error}\nbench: {WITHOUT_GO}")
    return 0


def _scenarios(arguments: argparse.Namespace) -> int:
    names = arguments.names or list(SCENARIOS)
    unknown = [name for name in names if name not in SCENARIOS]
    if unknown:
        raise ValueError(f"no such scenario: {', '.join(unknown)} (see python -m bench list)")
    size = Size(arguments.keys)
    return _measure(
        arguments,
        "scenarios",
        lambda session, options: run_scenarios(session, names, size, options),
    )


def _report(arguments: argparse.Namespace) -> int:
    path = Path(arguments.directory)
    write_report(from_json((path / "results.json").read_bytes()), path)
    return 0


def _publish(arguments: argparse.Namespace) -> int:
    for path in publish(Path(arguments.directory), ROOT):
        print(f"wrote {path}")
    return 0


def _list(_arguments: argparse.Namespace) -> int:
    for each in WORKLOADS:
        marks = "".join(mark for mark, on in (("s", each.is_short), ("n", each.is_native)) if on)
        print(f"{each.name:<22}{marks:<4}{each.about}")
    for name, scenario in SCENARIOS.items():
        print(f"{name:<26}{(scenario.__doc__ or '').splitlines()[0]}")
    print("s: in the short selection; n: over the native protocol too")
    return 0


def _clean(arguments: argparse.Namespace) -> int:
    for left in clean(arguments.dir):
        print(f"removed {left}")
    return 0


def parser() -> argparse.ArgumentParser:
    """Build the top-level argument parser."""
    main = argparse.ArgumentParser(prog="python -m bench", description="zetcd beside etcd")
    commands = main.add_subparsers(dest="command", required=True)
    _add_benchmarks(commands)
    _add_utilities(commands)
    for name, summary in experiments.summaries().items():
        commands.add_parser(name, help=summary.replace("%", "%%"))
    return main


def _add_benchmarks(commands: argparse._SubParsersAction) -> None:
    fsync = commands.add_parser("fsync", help="puts per second against fsync latency")
    _common(fsync, rounds=1, seconds=_FSYNC_SECONDS, minutes=0.0)
    fsync.set_defaults(run=_fsync)
    curve = commands.add_parser("curve", help="latency against offered load")
    _common(curve, rounds=3, seconds=_CURVE_SECONDS, minutes=0.0)
    curve.add_argument("names", nargs="*", metavar="SETUP", help=f"of {', '.join(SETUPS)}")
    curve.set_defaults(run=_curve, warmup=0.3)
    short = commands.add_parser("short", help="the short selection, in ten minutes")
    _common(short, rounds=3, seconds=_SHORT_SECONDS, minutes=_SHORT_MINUTES)
    short.set_defaults(run=_run, warmup=0.5)
    full = commands.add_parser("run", help="workloads by name, or all of them")
    _common(full, rounds=5, seconds=10.0, minutes=0.0)
    full.set_defaults(run=_run)
    for each in (short, full):
        each.add_argument("names", nargs="*", metavar="WORKLOAD")
        each.add_argument(
            "--repeats",
            type=int,
            default=_REPEATS,
            help="measure this many disturbed rounds once more, if there is time",
        )
    sweep = commands.add_parser("sweep", help="slow and stalled block devices")
    _common(sweep, rounds=3, seconds=_SWEEP_SECONDS, minutes=0.0)
    sweep_command.add_arguments(sweep)
    sweep.set_defaults(run=_sweep)
    scenarios = commands.add_parser("scenarios", help="large keyspace, snapshot catch-up")
    _common(scenarios, rounds=1, seconds=10.0, minutes=0.0)
    scenarios.add_argument("names", nargs="*", metavar="SCENARIO")
    scenarios.add_argument("--keys", type=int, default=1_000_000)
    scenarios.set_defaults(run=_scenarios)


def _add_utilities(commands: argparse._SubParsersAction) -> None:
    check = commands.add_parser("check", help="check that a benchmark's tools are installed")
    check.add_argument("benchmark", choices=("fsync", "sweep"))
    check.set_defaults(run=_check)
    report = commands.add_parser(
        "report", help="make tables, plots and page again from results.json"
    )
    report.add_argument("directory")
    report.set_defaults(run=_report)
    publishing = commands.add_parser(
        "publish", help="write a run's results into the README, performance.md and bench/results"
    )
    publishing.add_argument("directory", help="a run, such as bench-results/DATE-MACHINE")
    publishing.set_defaults(run=_publish)
    commands.add_parser("list", help="workloads and scenarios").set_defaults(run=_list)
    cleaning = commands.add_parser("clean", help="remove what an earlier run left")
    cleaning.add_argument("--dir", type=existing_directory, default=RUNS_DIR)
    cleaning.set_defaults(run=_clean)


def _common(each: argparse.ArgumentParser, *, rounds: int, seconds: float, minutes: float) -> None:
    each.add_argument("--rounds", type=int, default=rounds)
    each.add_argument("--seconds", type=float, default=seconds, help="of each run, warm-up apart")
    each.add_argument("--warmup", type=float, default=1.0, metavar="SECONDS")
    each.add_argument(
        "--minutes", type=float, default=minutes, help="nothing new is begun later; 0: no limit"
    )
    each.add_argument("--systems", default=f"{ETCD},{ZETCD},{NATIVE}", help="by comma")
    tls.add_argument(each)
    each.add_argument("--base-port", type=int, default=25_000)
    each.add_argument(
        "--dir",
        type=existing_directory,
        default=RUNS_DIR,
        help="where members keep their files: the disk that is measured",
    )
    each.add_argument("--output", help="directory of the report; default: bench-results/…")


def _run_command() -> int:
    if sys.argv[1:] and sys.argv[1] in experiments.summaries():
        return experiments.run(sys.argv[1], sys.argv[2:])
    arguments = parser().parse_args()
    try:
        return int(arguments.run(arguments))
    except ValueError as error:
        print(f"bench: {error}", file=sys.stderr)
        return 2


def main() -> int:
    """Run a command, and return its exit code."""
    try:
        return _run_command()
    except (Refused, ClusterFailed, DriverFailed) as error:
        print(f"bench: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
