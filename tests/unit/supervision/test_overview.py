"""Tests for the information that the supervisor includes in an overview."""

import pytest

from zetcd.core.archive.summary import ArchiveSummary
from zetcd.supervision.overview import archive_id


@pytest.mark.parametrize(
    ("one", "other", "is_same"),
    [
        (("s3://b/prod", 1), ("s3://b/prod", 2), True),
        (("s3://b/prod", 1), ("s3://b/copy", 1), False),
        (("/backups", 1), ("/backups", 1), True),
        (("/backups", 1), ("/backups", 2), False),
    ],
)
def test_members_that_share_an_archive_name_the_same_id(one, other, is_same):
    ids = [archive_id(ArchiveSummary(start, destination=place)) for place, start in (one, other)]
    assert (ids[0] == ids[1]) == is_same
