"""Tests that the advice for a full scratch directory depends on the cause of an error, and not on its text."""

import errno
import os

import pytest

from zetcd.errors import DiskFailed
from zetcd.offline.scratch import advise_on_full_disk


@pytest.mark.parametrize("link", ["__cause__", "__context__"])
@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EIO])
def test_only_a_lack_of_space_gets_the_advice(tmp_path, link, number):
    failure = DiskFailed(os.strerror(errno.ENOSPC))
    setattr(failure, link, OSError(number, "any text"))
    with pytest.raises(DiskFailed) as raised, advise_on_full_disk(tmp_path, "make room"):
        raise failure
    assert ("make room" in str(raised.value)) == (number == errno.ENOSPC)
