from zetcd.core.raft.liveness import DueProbes, Liveness


def liveness() -> Liveness:
    return Liveness(idle_ticks_max=8, unstable_ticks_max=10)


def yes() -> bool:
    return True


def no() -> bool:
    return False


def never() -> bool:
    raise AssertionError("asked without need")


def test_silence_is_asked_about_once() -> None:
    """A suspended process has only one liveness probe waiting when it resumes."""
    node = liveness()
    asked = [node.tick() for _ in range(6)]
    nothing = DueProbes(wal=False, apply=False)
    assert asked == [nothing, DueProbes(wal=True, apply=True), *[nothing] * 4]
    node.apply.record_contact()
    assert [node.tick() for _ in range(2)] == [nothing, DueProbes(wal=False, apply=True)]


def test_who_speaks_is_not_asked() -> None:
    """Under load, the actors send messages constantly, so they are never probed."""
    node = liveness()
    for _ in range(30):
        node.wal.record_contact()
        node.apply.record_contact()
        assert node.tick() == DueProbes(wal=False, apply=False)
    assert node.unfit_reason(never) == ""


def test_apply_may_not_be_silent_for_an_election_timeout() -> None:
    """The apply actor never waits on anything, so it is expected to respond promptly."""
    node = liveness()
    for _ in range(7):
        node.wal.record_contact()
        node.tick()
    assert node.unfit_reason(never) == ""
    node.wal.record_contact()
    node.tick()
    assert node.unfit_reason(never) == "apply is silent"
    node.apply.record_contact()
    assert node.unfit_reason(never) == ""


def test_wal_may_be_silent_as_long_as_a_disk_is_slow() -> None:
    """The extra time allowed for a slow disk does not apply if the wal process is stopped."""
    node = liveness()
    for tick in range(1, 20):
        node.apply.record_contact()
        node.tick()
        assert node.unfit_reason(yes) == ("wal is stopped" if tick >= 8 else "")
        assert node.unfit_reason(no if tick >= 8 else never) == ""
    node.apply.record_contact()
    node.tick()
    assert node.unfit_reason(never) == "wal is silent"


def test_a_new_process_is_asked_anew_and_has_yet_to_answer() -> None:
    """Restarting does not by itself prove that an actor is working."""
    node = liveness()
    for _ in range(8):
        node.wal.record_contact()
        node.tick()
    node.apply.restarted()
    assert node.unfit_reason(never) == "apply is silent"
    assert node.tick().apply
    node.apply.record_contact()
    assert node.unfit_reason(never) == ""


def test_a_silent_apply_that_works_has_as_long_as_wal() -> None:
    liveness = Liveness(idle_ticks_max=10, unstable_ticks_max=50)
    for _ in range(99):
        liveness.tick()
        liveness.wal.record_contact()
    assert liveness.unfit_reason(lambda: False, lambda: True) == ""
    assert liveness.unfit_reason(lambda: False, lambda: False) == "apply is silent"
    liveness.tick()
    assert liveness.unfit_reason(lambda: False, lambda: True) == "apply is silent"
