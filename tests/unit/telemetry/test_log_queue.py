"""Tests that a blocked log output does not block the process or other outputs."""

import os
from concurrent.futures import ThreadPoolExecutor

from tests.integration.cluster import wait_until
from zetcd.telemetry.log_queue import LINE_BYTES_MAX, QUEUE_BYTES_MAX, LogQueue
from zetcd.telemetry.outputs import Output


def test_a_blocked_output_misses_the_oldest_lines_and_they_are_counted(tmp_path):
    reader, writer = os.pipe()
    file, queue = tmp_path / "log", LogQueue()
    queue.start([Output(f"/proc/self/fd/{writer}"), Output(str(file))])
    lines = [b"%-99999d\n" % number for number in range(QUEUE_BYTES_MAX // 100_000 + 10)]
    for count, line in enumerate(lines, 1):
        queue.write(line)
        wait_until(lambda count=count: file.stat().st_size == count * 100_000, "it is written")
    with ThreadPoolExecutor() as pool, os.fdopen(reader, "rb") as pipe:
        reading = pool.submit(pipe.readlines)
        queue.close()
        os.close(writer)
        read = reading.result()
    assert read[-10:] == lines[-10:]
    assert 0 < queue.dropped_count == len(lines) - len(read)


def test_lines_that_cannot_be_sent_are_counted_with_the_next_one(tmp_path):
    file, queue = tmp_path / "log", LogQueue()
    queue.write(bytes(LINE_BYTES_MAX + 1))
    queue.write(b"last\n")
    queue.start([Output(str(file))])
    queue.close()
    assert (file.read_bytes(), queue.dropped_count) == (b"last\n", 1)


def test_an_idle_output_lets_go_of_a_file_that_was_moved_away(tmp_path):
    file, queue = tmp_path / "log", LogQueue()
    queue.start([Output(str(file))])
    file.rename(tmp_path / "log.1")
    wait_until(file.exists, "there is a new file")
    queue.close()
    assert file.read_bytes() == b""
