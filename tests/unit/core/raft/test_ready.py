from zetcd.core.raft.ready import Ready, RefusalReason


def test_limits_are_told_from_inability() -> None:
    """Some refusal reasons mean "too many requests", while the others mean "temporarily unavailable"."""
    limits = {one for one in RefusalReason if one.is_too_many_requests}
    assert limits == {
        RefusalReason.UNCOMMITTED_FULL,
        RefusalReason.STORAGE_FULL,
        RefusalReason.APPLY_LAGGING,
        RefusalReason.READS_FULL,
    }


def test_empty() -> None:
    """A Ready with default values contains no work."""
    ready = Ready()
    assert ready.messages == ()
    assert ready.append is None
    assert ready.apply is None
