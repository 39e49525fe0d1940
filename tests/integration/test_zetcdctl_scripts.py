"""Checks what a script sees when zetcdctl gets a signal, loses its lock or reads incomplete input."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psutil
import pytest

from tests.integration.cluster import Cluster
from tests.integration.signals import signal_another_thread
from tests.integration.zetcdctl import Control
from tests.waiting import wait_until
from tests.wording import mentions
from zetcd.client import AsyncClient, AsyncLeaseSession, Client, ClientOptions, LeaseSession
from zetcd.commands.zetcdctl.exits import Exit

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("sigint_is_heard")]

#: A step that prints its process id, and that only SIGKILL ends.
STEP = """sh -c 'trap "" INT TERM HUP; echo $$; exec sleep 100 >&- 2>&-'"""
#: A job that prints its process id, and counts signals until SIGUSR1 tells it to exit with 10 plus their number.
COUNTER = """
import os, signal
wanted = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1}
signal.pthread_sigmask(signal.SIG_BLOCK, wanted)
print(os.getpid(), flush=True)
count = 0
while signal.sigwait(wanted) != signal.SIGUSR1:
    count += 1
os._exit(10 + count + len(signal.sigpending()))
"""
#: A job that prints its process id, and exits with 0 after SIGTERM.
TERMINATED = """
import os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
print(os.getpid(), flush=True)
signal.sigwait({signal.SIGTERM})
print("terminated")
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("scripts"), size=1) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def client(cluster):
    with Client(cluster.endpoints, timeout=60) as client:
        client.delete_prefix("job/")
        yield client


@pytest.fixture
def lock(cluster):
    """Return a function that starts ``zetcdctl lock`` in a new session, whose processes end with the test."""

    def kill(group):
        with suppress(ProcessLookupError):
            os.killpg(group, signal.SIGKILL)

    def start(*job, under=(), endpoints=cluster.endpoints, flags=("--ttl=1h",)):
        under = ("setsid", "env", "--default-signal=HUP", *under)
        running = Control(endpoints).started("lock", "job", *flags, "--", *job, under=under)
        stack.enter_context(running)
        stack.callback(kill, running.pid)
        return running

    with ExitStack() as stack:
        yield start


def contenders(client):
    return client.get_prefix("job/").kvs


def announced(running):
    return psutil.Process(int(running.lines(1)[0]))


def expect_waiting(running):
    assert "another signal" in running.lines(1)[0]


@pytest.mark.parametrize("job", [["true"], []])
def test_an_interrupted_wait_fails(lock, client, job):
    client.put("job/holder", "")
    waiter = lock(*job)
    wait_until(lambda: len(contenders(client)) == 2)
    assert waiter.interrupt() == Exit.INTERRUPTED
    assert len(contenders(client)) == 1


@pytest.mark.parametrize("arguments", [("lock", "job"), ("elect", "job", "Ada")], ids=" ".join)
def test_a_holder_stops_even_if_another_thread_gets_the_signal(cluster, client, arguments):
    """The kernel can choose any thread, for example if a suspended command is killed from its shell."""
    with Control(cluster.endpoints).started(*arguments) as holder:
        holder.lines(2)
        signal_another_thread(holder.pid, signal.SIGTERM)
        assert holder.wait() == 0
    assert not contenders(client)


@pytest.mark.parametrize(("send", "name"), [(os.kill, "SIGINT"), (os.killpg, "SIGTERM")])
def test_the_job_gets_a_signal_once_and_decides_the_exit_code(lock, client, send, name):
    holder = lock(sys.executable, "-c", COUNTER)
    job = announced(holder)
    send(holder.pid, signal.Signals[name])
    expect_waiting(holder)
    assert contenders(client)
    job.send_signal(signal.SIGUSR1)
    assert holder.wait() == 11
    assert not contenders(client)


def test_every_hangup_is_passed_on_and_none_counts_toward_a_kill(lock):
    echoing = COUNTER.replace("count += 1", "count += 1; print(count, flush=True)")
    holder = lock(sys.executable, "-c", echoing)
    job = announced(holder)
    for count in ("1", "2"):
        os.kill(holder.pid, signal.SIGHUP)
        assert holder.lines(1)[0].strip() == count
    os.kill(holder.pid, signal.SIGTERM)
    count, warning = sorted(holder.lines(2))
    assert (int(count), "another signal" in warning) == (3, True)
    os.kill(holder.pid, signal.SIGHUP)
    assert int(holder.lines(1)[0]) == 4
    job.send_signal(signal.SIGUSR1)
    assert holder.wait() == 14


def test_a_hangup_of_the_group_is_not_repeated(lock):
    holder = lock(sys.executable, "-c", COUNTER)
    job = announced(holder)
    os.killpg(holder.pid, signal.SIGHUP)
    os.kill(holder.pid, signal.SIGTERM)
    expect_waiting(holder)
    job.send_signal(signal.SIGUSR1)
    assert holder.wait() == 12


def test_the_lock_outlasts_a_step_whose_job_a_hangup_ended(lock, client):
    holder = lock("sh", "-c", f"echo $$; {STEP}; true")
    job, step = (announced(holder) for _ in range(2))
    os.kill(holder.pid, signal.SIGHUP)
    wait_until(lambda: not job.is_running())
    os.kill(holder.pid, signal.SIGTERM)
    expect_waiting(holder)
    assert contenders(client)
    step.kill()
    assert holder.wait() == 128 + signal.SIGHUP


def test_the_job_reads_its_terminal_and_gets_ctrl_c_once(lock):
    keyboard, terminal = os.openpty()
    with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal):
        under = ("sh", "-c", f'exec "$@" <>{os.ttyname(terminal)}', "sh")
        holder = lock(sys.executable, "-c", f"input(){COUNTER}", under=under)
        keys.write(b"\n")
        job = announced(holder)
        assert os.getpgid(job.pid) == holder.pid
        keys.write(b"\x03")
        expect_waiting(holder)
        job.send_signal(signal.SIGUSR1)
        assert holder.wait() == 11


@pytest.mark.parametrize(("send", "prefix"), [(os.kill, ""), (os.killpg, ""), (os.kill, "setsid")])
def test_the_lock_outlasts_a_step_that_survives_its_job(lock, client, send, prefix):
    holder = lock("sh", "-c", f"{prefix} {STEP}; true")
    step = announced(holder)
    send(holder.pid, signal.SIGTERM)
    expect_waiting(holder)
    assert contenders(client)
    step.kill()
    assert holder.wait() == 128 + signal.SIGTERM
    assert not contenders(client)


def test_a_second_signal_kills_the_steps_but_no_daemon_or_inherited_child(lock):
    script = f"trap 'exit 0' INT; echo $(setsid -f {STEP}); {STEP} & wait"
    under = ("sh", "-c", 'sleep 100 & echo $!; exec "$@"', "sh")
    holder = lock("sh", "-c", script, under=under)
    inherited, daemon, step = (announced(holder) for _ in range(3))
    os.kill(holder.pid, signal.SIGINT)
    expect_waiting(holder)
    assert holder.interrupt() == 128 + signal.SIGKILL
    assert [each.is_running() for each in (inherited, daemon, step)] == [True, True, False]
    daemon.kill()


def test_without_a_signal_only_the_job_is_awaited_and_nohup_holds(lock):
    holder = lock("sh", "-c", f"kill -HUP 0; {STEP} & exit 7", under=("nohup",))
    step = announced(holder)
    assert holder.wait() == 7
    assert step.is_running()


def has_ended(process):
    with suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True


@pytest.mark.parametrize("is_native", [True, False])
def test_a_deleted_lock_stops_the_job_and_fails_the_command(lock, client, cluster, is_native):
    urls = cluster.endpoints if is_native else [f"http://127.0.0.1:{cluster.nodes[0].client_port}"]
    holder = lock(sys.executable, "-c", TERMINATED, endpoints=urls)
    holder.lines(1)
    (held,) = contenders(client)
    client.delete(held.key)
    terminated, error = holder.lines(2)
    assert (terminated, held.key.decode() in error) == ("terminated", True)
    assert holder.wait() == Exit.ERROR


def test_a_job_that_ends_just_after_its_lock_fails(lock):
    script = f'exec {sys.executable} -m zetcd.commands.zetcdctl.main del "$ETCD_LOCK_KEY"'
    assert lock("sh", "-c", f"trap '' TERM; {script}").wait() == Exit.ERROR


def test_a_fenced_job_may_outlast_its_lock(lock, client):
    holder = lock(sys.executable, "-c", COUNTER, flags=["--keep-running"])
    job = announced(holder)
    (held,) = contenders(client)
    assert client.time_to_live(held.lease).granted_ttl == 60
    client.lease_revoke(held.lease)
    assert held.key.decode() in holder.lines(1)[0]
    job.send_signal(signal.SIGUSR1)
    assert holder.wait() == 10


def test_the_death_of_zetcdctl_ends_the_job_and_its_orphans(lock):
    holder = lock(
        "sh", "-c", '(sleep 100 & echo $!); exec "$@"', "sh", sys.executable, "-c", TERMINATED
    )
    orphan, _ = (announced(holder) for _ in range(2))
    os.kill(holder.pid, signal.SIGKILL)
    assert holder.lines(1) == ["terminated"]
    wait_until(lambda: has_ended(orphan))


@pytest.mark.parametrize("send", [os.kill, os.killpg])
def test_an_orphan_without_group_or_environment_ends_with_zetcdctl(lock, send):
    script = "(timeout 100 sh -c 'echo $$; exec sleep 100' &); echo $$; exec sleep 100"
    holder = lock("env", "-i", f"PATH={os.defpath}", "sh", "-c", script)
    steps = [announced(holder) for _ in range(2)]
    send(holder.pid, signal.SIGKILL)
    wait_until(lambda: all(map(has_ended, steps)))


@pytest.mark.parametrize("reset", ["env -i", "prlimit --locks=unlimited --rss=unlimited"])
def test_a_job_under_two_locks_ends_with_the_outer_one(lock, reset):
    """The step is outside the process group, and the inner guard would give it an hour."""
    name = reset.split()[0]
    inner = (sys.executable, "-m", "zetcd.commands.zetcdctl.main", "lock", name, "--ttl=1h")
    job = f"{reset} timeout 1000 {STEP.replace('100', '1000')}; true"
    holder = lock(*inner, "--", "sh", "-c", job, flags=["--ttl=10"])
    step = announced(holder)
    os.killpg(holder.pid, signal.SIGKILL)
    try:
        wait_until(lambda: has_ended(step))
    finally:
        with suppress(psutil.NoSuchProcess):
            step.kill()


def test_a_job_without_renewals_is_killed_before_its_lock_expires(lock, client):
    holder = lock("sh", "-c", f"{STEP}; true", flags=["--ttl=10"])
    step = announced(holder)
    os.kill(holder.pid, signal.SIGSTOP)
    wait_until(lambda: not contenders(client))
    assert has_ended(step)
    os.kill(holder.pid, signal.SIGCONT)
    assert holder.wait() == Exit.ERROR


@pytest.mark.parametrize("arguments", [("lock", "job"), ("elect", "job", "Ada")], ids=" ".join)
def test_a_holder_fails_if_its_key_is_deleted(cluster, client, arguments):
    with Control(cluster.endpoints).started(*arguments) as holder:
        client.delete(holder.lines(1)[0])
        assert holder.wait() == Exit.ERROR


def test_keeping_a_lost_lease_alive_fails(cluster, client):
    # The session keeps the lease alive while the command starts.
    with (
        LeaseSession(client, 6) as held,
        Control(cluster.endpoints).started("lease", "keep-alive", f"{held.lease_id:x}") as keeper,
    ):
        keeper.lines(1)
        client.lease_revoke(held.lease_id)
        assert keeper.wait() == Exit.ERROR


@pytest.mark.parametrize("scheme", ["tcp", "http"])
def test_keeping_a_lease_alive_fails_if_no_member_answers(silent, scheme):
    done = Control([f"{scheme}://{silent}"]).run(
        "lease", "keep-alive", "1f", "--command-timeout=0.2s"
    )
    assert (done.returncode, silent in done.stderr) == (Exit.BAD_CONNECTION, True)


def test_a_job_gets_all_input_after_the_password(cluster):
    text = "".join(f"{each}\n" for each in range(5000))
    done = Control(cluster.endpoints).run("--user=root", "lock", "job", "cat", stdin=f"pw\n{text}")
    assert (done.returncode, done.stdout) == (0, text)


def test_a_transaction_sees_surplus_input_in_an_open_pipe(cluster, client, tmp_path):
    os.mkfifo(tmp_path / "input")
    with (tmp_path / "input").open("r+b", buffering=0) as pipe:
        pipe.write(b"\nput job/b 1\n\n\nput job/d 4\n\n")
        under = ("sh", "-c", f'exec "$@" <{tmp_path}/input', "sh")
        with Control(cluster.endpoints).started("txn", under=under) as running:
            assert running.wait() == Exit.INVALID_INPUT
    assert not contenders(client)


def test_a_transaction_in_a_pipe_that_stays_open_is_executed(cluster, client, tmp_path):
    os.mkfifo(tmp_path / "input")
    with (tmp_path / "input").open("r+b", buffering=0) as pipe:
        pipe.write(b"\nput job/a 1\n\n\n")
        under = ("sh", "-c", f'exec "$@" <{tmp_path}/input', "sh")
        with Control(cluster.endpoints).started("txn", under=under) as running:
            assert "--interactive" in running.lines(1)[0]
            assert running.wait() == 0
    assert len(contenders(client)) == 1


@pytest.mark.parametrize(("script", "cause"), [("exit 3", "status 3"), ("kill $$", "signal 15")])
def test_a_watch_ends_at_the_event_whose_program_fails(cluster, client, script, cause):
    first, second = (client.put("job/event", each).header.revision for each in "12")
    watch = ("watch", "job/event", f"--rev={first}", "--", "sh", "-c")
    done = Control(cluster.endpoints).run(*watch, f"""[ $ETCD_WATCH_VALUE = '"1"' ] || {script}""")
    assert done.returncode == Exit.ERROR
    assert mentions(done.stderr, cause, f"--rev {second}")


@pytest.mark.parametrize(("rest", "code"), [("put job/b 2\n", Exit.INVALID_INPUT), ("\n \n", 0)])
def test_a_transaction_ignores_only_blank_lines_after_its_end(
    cluster, client, tmp_path, rest, code
):
    (tmp_path / "input").write_text(f"\nput job/a 1\n\n\n\n{rest}")
    under = ("sh", "-c", f'exec "$@" <{tmp_path}/input', "sh")
    with Control(cluster.endpoints).started("txn", under=under) as running:
        assert running.wait() == code
    assert len(contenders(client)) == (not code)


@pytest.mark.parametrize(
    ("command", "text", "code"),
    [
        ("txn", "\nput job/limit 10", Exit.INVALID_INPUT),
        ("txn", "\nput job/limit 10000\n\n", Exit.INVALID_INPUT),
        ("watch -i", "", Exit.INVALID_INPUT),
        ("watch -i", "watch job/li", Exit.INVALID_INPUT),
        ("user add ada --interactive=false", "", Exit.BAD_ARGUMENTS),
        ("user add ada:", "", Exit.BAD_ARGUMENTS),
        ("user passwd ada --interactive=false", "\n", Exit.BAD_ARGUMENTS),
    ],
)
def test_incomplete_input_changes_nothing(cluster, client, command, text, code):
    done = Control(cluster.endpoints).run(*command.split(), stdin=text)
    assert (done.returncode, done.stdout) == (code, "")
    assert not client.get("job/limit").kvs


@pytest.mark.parametrize("command", ["put key", "txn"])
def test_huge_input_is_refused_without_being_read(cluster, command):
    under = ("sh", "-c", 'head -c 3G /dev/zero 2>/dev/null | "$@"', "sh")
    with Control(cluster.endpoints).started(*command.split(), under=under) as running:
        assert "256 MiB" in running.lines(1)[0]
        assert running.wait() == Exit.ERROR


def test_output_to_a_full_disk_fails_with_a_message(cluster):
    under = ("env", "-u", "PYTHONUNBUFFERED", "sh", "-c", 'exec "$@" >/dev/full', "sh")
    with Control(cluster.endpoints).started("put", "key", "value", under=under) as running:
        assert running.lines(1)[0].startswith("Error: ")
        assert running.wait() == Exit.IO


def mirror_of(cluster, *flags):
    arguments = ("--prefix=job/from/", "--dest-prefix=job/to/", *flags, cluster.endpoints[0])
    return Control(cluster.endpoints).started("make-mirror", *arguments)


def copy_of(client, name):
    return wait_until(lambda: client.get(f"job/to/{name}").kvs)[0]


def test_a_mirrored_lease_is_renewed_replaced_and_left_to_expire(cluster, client):
    lease = client.lease_grant(3600).id
    client.put("job/from/old", "", lease=lease)
    with mirror_of(cluster) as mirror, LeaseSession(client, 6) as session:
        twin = copy_of(client, "old").lease
        assert (twin != lease, client.time_to_live(twin).granted_ttl) == (True, 3600)
        client.lease_revoke(twin)
        client.put("job/from/new", "", lease=lease)
        assert copy_of(client, "new").lease == copy_of(client, "old").lease != twin
        client.put("job/from/lock", "", lease=session.lease_id)
        client.lease_revoke(copy_of(client, "lock").lease)
        twin = copy_of(client, "lock").lease
        client.put("job/clock", "", lease=client.lease_grant(7).id)
        wait_until(lambda: not client.get("job/clock").kvs)
        assert copy_of(client, "lock").lease == twin
        client.put("job/from/plain", "")
        assert copy_of(client, "plain").lease == 0
        assert mirror.interrupt() == Exit.INTERRUPTED
        assert ": 3." in mirror.lines(1)[0]
        wait_until(lambda: not client.get("job/to/lock").kvs)


def test_a_mirror_grants_the_twins_of_its_backlog_together(cluster, client):
    """The first write fails, because its key is empty, so the twin can only come from a look ahead."""
    start = client.put("job/from/", "").header.revision
    client.put("job/from/lock", "", lease=client.lease_grant(4321).id)
    flags = ("--prefix=job/from/", "--no-dest-prefix", f"--rev={start}", cluster.endpoints[0])
    assert Control(cluster.endpoints).run("make-mirror", *flags).returncode == Exit.ERROR
    ttls = [client.time_to_live(each).granted_ttl for each in client.leases().leases]
    assert ttls.count(4321) == 2


def test_a_resumed_mirror_copies_leased_keys_again(cluster, client):
    client.put("job/from/plain", "")
    revision = client.put("job/from/lock", "", lease=client.lease_grant(3600).id).header.revision
    with mirror_of(cluster, f"--rev={revision + 1}"):
        assert copy_of(client, "lock").lease
    assert not client.get("job/to/plain").kvs
    with mirror_of(cluster, "--no-leases", "--merge"):
        copy_of(client, "plain")
        assert not copy_of(client, "lock").lease


def test_a_restarted_mirror_resumes_or_is_refused(cluster, client):
    client.put("job/from/gone", "")
    with mirror_of(cluster) as mirror:
        for name in ("later", "last"):
            client.put(f"job/from/{name}", "")
            copy_of(client, name)
        mirror.interrupt()
        resumption = re.search(r"--rev \d+", mirror.lines(1)[0])[0].split()
    client.delete("job/from/gone")
    with mirror_of(cluster) as mirror:
        assert mentions(mirror.lines(1)[0], "job/to/gone", "--rev", "--merge")
        assert mirror.wait() == Exit.ERROR
    with mirror_of(cluster, *resumption):
        wait_until(lambda: not client.get("job/to/gone").kvs)


@pytest.fixture
def silent():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.mark.parametrize("scheme", ["tcp", "http"])
def test_a_silent_endpoint_does_not_hold_up_the_others(cluster, silent, scheme):
    node = cluster.nodes[0]
    port = node.native_port if scheme == "tcp" else node.client_port
    ctl = Control([f"{scheme}://{silent}", f"{scheme}://127.0.0.1:{port}"])
    timeouts = ("--dial-timeout=1h", "--command-timeout=1m")
    assert ctl(*timeouts, "lock", "job", "--", "echo", "held") == "held\n"


@pytest.mark.parametrize("scheme", ["tcp://", "http://", ""])
def test_the_command_timeout_includes_the_dialling(silent, scheme):
    ctl = Control([f"{scheme}{silent}", f"{scheme}127.0.0.1:1"])
    done = ctl.run("--dial-timeout=1h", "--command-timeout=0.2s", "put", "key", "value")
    assert done.returncode == Exit.BAD_CONNECTION


def test_the_search_for_a_member_does_not_count_against_a_lease(cluster, silent):
    endpoints = (f"tcp://{silent}", *cluster.endpoints)
    options = ClientOptions(endpoints=endpoints, connect_timeout=4, timeout=60)

    async def is_lost_in_a_task():
        async with (
            AsyncClient(options=options) as client,
            await AsyncLeaseSession.open(client, 4) as session,
        ):
            return session.is_lost

    with ThreadPoolExecutor() as threads, Client(options=options) as client:
        other = threads.submit(asyncio.run, is_lost_in_a_task())
        with LeaseSession(client, 4) as session:
            assert not session.is_lost
        assert not other.result()


def test_the_advice_of_check_perf_keeps_the_prefix_as_text(cluster, client):
    client.put("job/$(id)", "")
    done = Control(cluster.endpoints).run("check", "perf", "--prefix=job/$(id)")
    assert done.stderr.endswith(" del --prefix -- 'job/$(id)'\n")
