"""Makes every write to stdout or stderr arrive whole, or fail with an error.

Python's unbuffered streams drop the rest of a short write, and its buffered ones fail on a non-blocking pipe.
"""

from __future__ import annotations

import io
import os
import sys
lazy from select import select


class _WholeWrites(io.FileIO):
    def write(self, data: bytes, /) -> int:  # type: ignore[override]
        rest = memoryview(data)
        while rest:
            count = super().write(rest)
            if count is None:
                select([], [self], [])
            rest = rest[count or 0 :]
        return len(data)


def prepare_streams() -> None:
    """Direct all output through one function, and open /dev/null for each standard descriptor that is closed."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        old = getattr(sys, name)
        if old is None:
            # The new descriptor is the lowest free one, which a data file or a socket would otherwise get.
            os.set_inheritable(null := os.open(os.devnull, os.O_RDWR), True)  # noqa: FBT003
            setattr(sys, name, open(null, mode, errors="replace", closefd=False))  # noqa: SIM115
        elif mode == "w" and old is getattr(sys, f"__{name}__"):
            raw: io.FileIO = _WholeWrites(old.fileno(), mode, closefd=False)
            stream = (
                raw
                if old.write_through
                else io.BufferedWriter(raw, os.fstat(raw.fileno()).st_blksize)
            )
            new = io.TextIOWrapper(stream, old.encoding, old.errors)
            new.reconfigure(line_buffering=old.line_buffering, write_through=old.write_through)
            setattr(sys, name, new)


def emit(output: bytes) -> None:
    """Write to stdout and flush, so that each response appears immediately even when output is piped."""
    sys.stdout.flush()
    sys.stdout.buffer.write(output)
    sys.stdout.buffer.flush()


def finish_output(code: int, failure_code: int) -> int:
    """Flush stdout, and return the exit code, which is ``failure_code`` if a successful command has lost output."""
    try:
        sys.stdout.flush()
    except OSError as error:
        # Discard the rest, because the interpreter's own flush would fail too, and print a traceback.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        if not code and not isinstance(error, BrokenPipeError):
            sys.stderr.write(f"Error: {error}\n")
        return code or failure_code
    return code
