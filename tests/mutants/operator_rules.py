"""Mutants that make the Kubernetes operator put a cluster at risk."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_SIMULATOR: Final = Seeds(600, simulator="tests.simulation.operator")


def _bug(name: str, story: str, file: str, old: str, new: str) -> Mutant:
    return Mutant(
        f"operator: {name}", story, (Edit(f"zetcd/operator/{file}", old, new),), _SIMULATOR
    )


OPERATOR: Final = (
    _bug(
        "two changes at once",
        "A member is stopped or removed whatever the state of the others.",
        "cluster.py",
        "return self._stable_voters_count(replica.name, self.waits.settle) >= needed",
        "return True",
    ),
    _bug(
        "new after founding",
        "A lone member is started with the settings of a founder, and would found an empty cluster on an empty disk.",
        "rules/pods.py",
        " if name != each.name) or everyone,",
        " if name != each.name),",
    ),
    _bug(
        "the seed serves while it may found",
        "The configuration of the seed is never rewritten.",
        "rules/upkeep.py",
        "if each.pod.founds:",
        "if False:",
    ),
    _bug(
        "refill beside a living pod",
        "A member whose claim is gone gets a new volume under its id, though its pod may still run.",
        "rules/members.py",
        "if each.claim is None and each.pod is None and not each.is_reachable:",
        "if each.claim is None:",
    ),
    _bug(
        "an old volume is mounted again",
        "A retired volume, which has forgotten votes, is used for its member again.",
        "cluster.py",
        "if each.incarnation == incarnation and not each.retired",
        "if each.incarnation == incarnation",
    ),
    Mutant(
        "operator: a restore does not wait for the old pods",
        "The restored cluster serves while members of the former one still do.",
        (Edit("zetcd/operator/decide.py", "    pods.await_former_pods,\n", ""),),
        NamedTests(
            (
                "tests/unit/operator/test_rules.py::test_a_restore_waits_for_a_pod_that_may_still_run",
            ),
            "few seeds restore while a node is unreachable",
        ),
    ),
    _bug(
        "an authority changes at once",
        "Certificates of a new authority are issued before all members trust it.",
        "rules/certificates.py",
        "(*bundle.trusted, newest),\n            issues=False",
        "(*bundle.trusted, newest),\n            issues=True",
    ),
    Mutant(
        "operator: the claims list no restores",
        "A resource that is created again takes an old order for a new one.",
        (Edit("zetcd/operator/rules/volumes.py", '",".join(record.restores),', '"",'),),
        NamedTests(
            (
                "tests/unit/operator/test_gitops.py::test_a_lost_record_is_derived_from_the_claims_and_not_from_an_old_annotation",
            ),
            "while its volumes exist, their name shows an order to have run, too",
        ),
    ),
    _bug(
        "founded beside the archive",
        "After a disaster, an empty cluster takes the place of the one in the archive.",
        "decide.py",
        "    founding.check_archive,\n",
        "",
    ),
    _bug(
        "copies pass for originals",
        "Members start on claims that were restored from a backup, and serve old data.",
        "world.py",
        'return self.known_uid not in ("", self.uid)',
        "return False",
    ),
    _bug(
        "a pause is ignored",
        "A paused cluster is changed.",
        "decide.py",
        "if observed.spec.paused:",
        "if False:",
    ),
)
