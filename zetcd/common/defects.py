"""Confines the effects of an unexpected exception to the connection or call that triggered it.

Code that serves a single client catches `Exception`, passes it to `Defects.contain`, and then closes the connection or
fails the call:

    try:
        ...
    except Exception as error:
        failure = defects.contain("a handshake", error)
        ...

Code that serves all clients or the cluster as a whole never catches unexpected exceptions, so a bug in that code
terminates the actor.
"""

from __future__ import annotations

from collections.abc import Callable
from traceback import walk_tb

from zetcd.errors import UnknownError

#: A callback that logs the failed operation and its exception.
Report = Callable[[str, Exception], None]


def _always(_error: Exception) -> bool:
    return True


def _report_nothing(_what: str, _error: Exception) -> None:
    pass


class Defects:
    """Isolates unexpected exceptions within a process.

    With the default arguments, which are meant for tests, every exception is re-raised.
    """

    def __init__(
        self, report: Report = _report_nothing, is_fatal: Callable[[Exception], bool] = _always
    ) -> None:
        """Set the callbacks that report and classify exceptions.

        ``report`` is called once per distinct defect. An exception still terminates the process if ``is_fatal`` returns
        true for it.
        """
        self._report = report
        self._is_fatal = is_fatal
        #: The exception type, file and line number of each reported defect. Clients cannot make this set grow without
        #: bound, because the program has a finite number of lines.
        self._reported: set[tuple[type[Exception], str, int]] = set()
        #: The total number of exceptions that have been isolated, including repeats.
        self.count = 0

    def contain(self, what: str, error: Exception) -> UnknownError:
        """Record that the operation ``what`` failed, and return the error to send to the client.

        If ``error`` is fatal, re-raise it instead.
        """
        if self._is_fatal(error):
            raise error
        self.count += 1
        places = [(frame.f_code.co_filename, line) for frame, line in walk_tb(error.__traceback__)]
        defect = (type(error), *(places[-1] if places else ("", 0)))
        if defect not in self._reported:
            self._reported.add(defect)
            self._report(what, error)
        return UnknownError(f"{what} failed with {type(error).__name__}; see the member's log")
