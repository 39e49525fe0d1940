"""`python -m tests.applications`: keeps real applications running while the store is recovered under them."""

import shutil
import signal
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import zip_longest
from pathlib import Path

import click

from bench.peers.build import build_program
from tests.applications.cell import INTERRUPTED, KINDS, Cell, CellWithRestart
from tests.applications.events import EVENTS, Rollback
from tests.applications.locks import FATES, Lock
from tests.applications.patroni import Patroni
from tests.applications.store import Store
from tests.applications.watchers import Kubernetes, Mirror
from tests.integration.etcd_api.patroni import NEEDS_PATRONI
from tests.rig import systems
from zetcd.runtime.lmdb.memory_directory import remove_orphans

#: The cells of a run follow each other under the same applications. Most events have both lengths of outage.
RUNS = (
    "import/short,old-token/long,promotion/older,promotion/short,new-token/long",
    "import/long,rollback/long",
    "forced-cluster/short,archive-point/long,move/short,export/short",
    "promotion/long,old-token/older,archive-latest/long,old-token/short,archive-point/short",
    "archive-latest/short,move/long,new-token/short,forced-cluster/long",
)
_COLUMNS = ("patroni", "patroni-failsafe", "kubernetes", "mirror", "session", "job")
_COULD_NOT_RUN = 2


def _applications(directory, store):
    return [
        *(Patroni(directory, store.balancer, is_failsafe=each) for each in (False, True)),
        *(Lock(fate, directory, store, is_job=each) for each in (False, True) for fate in FATES),
        Mirror("mirror", directory, store.balancer),
        Kubernetes("kubernetes", directory, store.balancer),
    ]


def _run_cells(names, system, directory, cells):
    """Run cells until one has a fault, and add each to ``cells``."""
    with Store(directory, system) as store, ExitStack() as stack:
        events = [EVENTS[each.partition("/")[0]](store) for each in names]
        store.found(systems.etcd("--log-level=warn") if events[0].begins_on_etcd else system)
        applications = [stack.enter_context(each) for each in _applications(directory, store)]
        planned = [
            (CellWithRestart if isinstance(event, Rollback) else Cell)(
                event, applications, partial(_say, name), name.partition("/")[2]
            )
            for name, event in zip(names, events, strict=True)
        ]
        for name, cell, following in zip_longest(names, planned, planned[1:]):
            cells[name] = cell
            if following and following.kind == "older":
                following.copy()
            cell.run()
            _say(name, "\n  ".join([cell.result, *cell.faults, *cell.voids]))
            if cell.faults:
                return


def _run(system, run, *, keep):
    """Return a row for each cell of a run, and whether all passed."""
    names, cells = run.split(","), {}
    directory = Path(tempfile.mkdtemp(prefix="zetcd-applications-"))
    directory.chmod(0o755)
    try:
        _run_cells(names, system, directory, cells)
    except Exception:  # noqa: BLE001 - a run that breaks has failed, and the others go on
        _say(run, f"FAILED\n{traceback.format_exc()}")
        if cells:
            next(reversed(cells.values())).faults.append("it broke")
    finally:
        remove_orphans(abandoned=directory)
    has_passed = len(cells) == len(names) and all(x.result == "passed" for x in cells.values())
    if has_passed and not keep:
        shutil.rmtree(directory)
    else:
        _say(run, f"its files are in {directory}")
    return [_row(each, cells.get(each)) for each in names], has_passed


def _say(name, text):
    click.echo(f"{time.monotonic():.1f} {name}: {text}")


def _row(name, cell):
    if cell is None or not cell.served:
        return [name, "FAILED" if cell else "not run"]
    seconds = [cell.served - cell.failed, cell.served - cell.started]
    for column in _COLUMNS:
        own = [column, *(f"{column}-{fate}" for fate in FATES)]
        seconds.append(max((cell.resumed[x] for x in own if x in cell.resumed), default=None))
    return [
        name,
        cell.result,
        *("-" if x is None else f"{x:.0f}" for x in seconds),
    ]


def _parse_runs(_context, _parameter, runs):
    for run in runs:
        for at, name in enumerate(names := run.split(",")):
            event, _, kind = name.partition("/")
            if event not in EVENTS or kind not in KINDS or name in names[:at]:
                raise click.BadParameter(
                    f"{name}: give each cell once, as EVENT/short, /long or /older; the events are {', '.join(EVENTS)}"
                )
            if at and EVENTS[event].begins_on_etcd:
                raise click.BadParameter(f"{name} must be the first cell of its run")
            if EVENTS[event].ends_on_etcd and name != names[-1]:
                raise click.BadParameter(f"{name} must be the last cell of its run")
            if EVENTS[event] is Rollback and not (at == 1 and names[0].startswith("import/")):
                raise click.BadParameter(f"{name} must directly follow an import")
            if kind == "older" and not (at and EVENTS[event].has_lasting_copy):
                raise click.BadParameter(
                    f"{name} needs a cell before it, and a snapshot or a standby"
                )
    return runs


@click.command(help=__doc__)
@click.option(
    "--cell",
    "runs",
    multiple=True,
    default=RUNS,
    callback=_parse_runs,
    help="The cells of one run, with commas.",
)
@click.option("--systems", "release", default="tree", help="A release to run instead of this tree.")
@click.option("--jobs", default=2, type=click.IntRange(1), help="How many runs go side by side.")
@click.option("--keep", is_flag=True, help="Also keep the files of runs that pass.")
def main(runs, release, jobs, keep):
    if NEEDS_PATRONI.args[0]:
        click.echo(NEEDS_PATRONI.kwargs["reason"])
        raise SystemExit(_COULD_NOT_RUN)
    for program in ("application", "etcd", "etcdutl"):
        build_program(program)
    system = systems.TREE if release == "tree" else systems.release(release)
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, lambda *_: INTERRUPTED.set())
    with ThreadPoolExecutor(jobs) as pool:
        results = list(pool.map(partial(_run, system, keep=keep), runs))
    heading = ["cell".ljust(20), "result ", "outage", "start", *_COLUMNS]
    click.echo(
        "\nThe seconds of the outage, of the store's start, and from then until each application worked:"
    )
    for row in [heading, *sorted(row for rows, _ in results for row in rows)]:
        click.echo(
            "  ".join(x.ljust(len(title)) for x, title in zip(row, heading, strict=False)).rstrip()
        )
    if failed := [
        run for run, (_, has_passed) in zip(runs, results, strict=True) if not has_passed
    ]:
        raise SystemExit(f"replay with: make suite NAME=applications CELL='{' '.join(failed)}'")


if __name__ == "__main__":
    main()
