"""Reads passwords from the terminal or stdin without echoing them.

Prompts go to stderr, so that stdout contains only the command's result.
"""

from __future__ import annotations

import sys
import termios
from collections.abc import Iterator
from contextlib import contextmanager

from zetcd.commands.zetcdctl.exits import bad_arguments, warn
from zetcd.commands.zetcdctl.standard_input import read_input


def prompt(question: str) -> str:
    """Prompt with ``question``, and read one line without echoing it."""
    sys.stderr.write(question)
    sys.stderr.flush()
    with _disable_echo():
        line = _line()
    sys.stderr.write("\n")
    return line.rstrip("\r\n")


def prompt_new_password(user: str) -> str:
    """Prompt for a new password for ``user``, ask for confirmation, and return the password.

    Raises:
        CtlError: the password is empty or does not match the confirmation.
    """
    password = prompt(f"Password of {user}: ")
    if not password:
        raise bad_arguments("empty password")
    if prompt(f"Type password of {user} again for confirmation: ") != password:
        raise bad_arguments("given passwords are different")
    return password


def read_word() -> str:
    """Read a line from stdin and return its first word, or an empty string if the line is blank."""
    word = next(iter(_line().split()), "")
    if not word:
        warn("standard input has no password, so the new password is empty.")
    return word


def _line() -> str:
    return next(read_input(by_line=True), b"").decode("utf-8", "surrogateescape")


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
