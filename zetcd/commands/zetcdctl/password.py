"""Reads passwords from the terminal or stdin without echoing them.

Prompts go to stderr, so that stdout contains only the command's result.
"""

from __future__ import annotations

import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager

from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.commands.zetcdctl.standard_input import read_password_line


def prompt(question: str) -> str:
    """Prompt with ``question``, and read one line without echoing it."""
    sys.stderr.write(question)
    sys.stderr.flush()
    with _disable_echo():
        line = _line()
    sys.stderr.write("\n")
    return line


def read_new_password(user: str, *, is_interactive: bool) -> str:
    """Return a new password for ``user``, which is a whole line of stdin. A prompt asks for it twice.

    Raises:
        CtlError: the password is empty or does not match the confirmation.
    """
    password = prompt(f"Password of {user}: ") if is_interactive else _line()
    if not password:
        raise bad_arguments(
            "empty password: type one, or create the user with user add --no-password"
        )
    if is_interactive and prompt(f"Type password of {user} again for confirmation: ") != password:
        raise bad_arguments("given passwords are different")
    return password


def _line() -> str:
    try:
        return read_password_line().decode()
    except UnicodeDecodeError:
        # The client's own error would quote the password.
        raise bad_arguments("the password is not valid UTF-8") from None


@contextmanager
def _disable_echo() -> Iterator[None]:
    """Disable echo if stdin is a terminal."""
    if not sys.stdin.isatty():
        yield
        return
    before = termios.tcgetattr(sys.stdin)
    silent = before[:]
    silent[3] &= ~termios.ECHO
    termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, silent)
    try:
        yield
    finally:
        termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, before)
