"""Tests for resolving a cutover attempt when the source is slow to respond."""

from __future__ import annotations

import socket

import pytest

from tests.unit.standby.statuses import status
from zetcd.config import Config
from zetcd.messages.standby import Phase
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.fence import SourceFence, settle_once
from zetcd.standby.source import SourceClient, SourceError, SourceOptions


def test_a_source_that_does_not_answer_in_time_gets_more_of_it():
    abandoned = status(phase=Phase.ABANDONED)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        SourceClient(SourceOptions((f"http://127.0.0.1:{silent.getsockname()[1]}",))) as source,
    ):
        fence = SourceFence(source, abandoned)
        fence.timeout = 0.01
        for seconds in (0.01, 0.02, 0.04):
            with pytest.raises(SourceError, match=f"no response within {seconds} s"):
                settle_once(fence, MemberSocket(Config()), abandoned)
