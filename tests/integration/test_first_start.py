"""Makes mistakes in the files of a first start, and follows the steps that the members give."""

from __future__ import annotations

import re
import shlex

import msgspec
import pytest

from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.joining import new_node, wait_started
from tests.integration.lost_disks import keys, put
from tests.integration.zetcdctl import Control
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.health.verdict.assessment import most_informed
from zetcd.health.verdict.redaction import without_addresses

pytestmark = pytest.mark.integration


def finding_at(node, code):
    def found():
        node.assert_running()
        status = node.status()
        findings = status.verdict.findings if status and status.verdict else ()
        return next((each for each in findings if each.code == code), None)

    finding = wait_until(found, f"{node.name} reports {code}")
    wait_until(lambda: code in node.log(), f"{node.name} logs {code}")
    assert "127.0.0.1" not in msgspec.json.encode(without_addresses(node.status().verdict)).decode()
    return finding


def listing(*nodes):
    return ",".join(f"{each.name}={each.peer_url}" for each in nodes)


def set_aside(node):
    node.stop()
    node.data_dir.rename(node.directory / f"aside-{len(list(node.directory.iterdir()))}")


def codes_at(node):
    return {each.code for each in node.status().verdict.findings}


@pytest.fixture
def nodes(tmp_path):
    made = [Node(f"m{number}", tmp_path / f"m{number}", free_ports(3)) for number in (1, 2, 3)]
    yield made
    for each in made:
        each.close()


def test_each_mistake_in_one_file_is_named_until_the_cluster_starts(nodes):
    first, second, third = nodes
    good, typo = listing(*nodes), f"tcp://127.0.0.1:{free_ports(1)[0]}"
    for node in nodes:
        node.write_config(good.replace(second.peer_url, typo) if node is third else good)
        node.start()
    for node in nodes:
        text = finding_at(node, "initial-settings-differ").text
        assert f"m2={typo}" in text
        assert f"m2={second.peer_url}" in text
        assert "foreign-history" not in codes_at(node)
        assert "0.3.0" not in node.log()
    together = most_informed([each.status().verdict for each in nodes])
    assert "initial-settings-differ" in {each.code for each in together.findings}

    set_aside(third)
    third.write_config(good, 'initial-cluster-token = "other"')
    third.start()
    assert "initial-cluster-token" in finding_at(third, "initial-settings-differ").text

    set_aside(third)
    third.write_config(good, 'initial-cluster-state = "existing"')
    third.start()
    assert finding_at(first, "member-not-founding").text.startswith("m3 ")

    set_aside(third)
    third.write_config(good)
    third.start()
    for node in nodes:
        wait_until(node.is_serving, f"{node.name} serves")
    wait_until(lambda: "initial-settings-differ" not in codes_at(first), "the finding ends")


def test_a_member_that_listens_on_the_wrong_port_is_not_told_to_move_its_data(nodes):
    first, second, third = nodes
    for node in nodes:
        node.write_config(listing(*nodes))
    listener = f'listen-peer-urls = ["{third.peer_url}"]'
    wrong = (
        f'listen-peer-urls = ["tcp://127.0.0.1:{free_ports(1)[0]}"]\n'
        f'initial-advertise-peer-urls = ["{third.peer_url}"]'
    )
    third.config_path.write_text(third.config_path.read_text().replace(listener, wrong))
    for node in nodes:
        node.start()

    def explained():
        status = first.status()
        verdict = status and status.verdict
        is_named = verdict and any("other direction" in e.text for e in verdict.findings)
        return is_named and "can reach 2 of 3" in verdict.summary and verdict

    verdict = wait_until(explained, "m1 reaches only m2, and reports the one-way connection")
    assert any("listen-peer-urls on m3" in e.text for each in verdict.findings for e in each.steps)
    assert "127.0.0.1" not in msgspec.json.encode(without_addresses(verdict)).decode()
    assert "member-not-founding" not in first.log() + second.log()


def test_a_member_whose_file_lacks_the_list_is_offered_a_common_start(nodes):
    first, second, _ = nodes
    first.write_config(listing(first, second))
    second.write_config()
    first.start()
    second.start()
    steps = finding_at(first, "member-not-joined").steps
    assert f"m2 at {second.peer_url} has the wrong initial-cluster" in steps[-1].text
    set_aside(second)
    second.write_config(listing(first, second))
    second.start_serving()


@pytest.mark.parametrize("is_alone", [False, True], ids=["lists the others", "lists only itself"])
def test_a_member_that_starts_before_it_is_added_is_told_how_to_join(tmp_path, is_alone):
    with Cluster(tmp_path, size=1) as cluster, Client(cluster.nodes[0].endpoint) as client:
        first, early = cluster.nodes[0], new_node(cluster, "early")
        put(first, b"a")
        early.write_config("" if is_alone else listing(first, early))
        cluster.nodes.append(early)
        early.start()
        if is_alone:
            wait_until(early.is_serving, "it serves alone")
            put(early, b"own")
            client.member_add((early.peer_url,), is_learner=True)
        steps = finding_at(early, "member-not-joined").steps
        assert finding_at(first, "member-not-joined").steps == steps
        assert not is_alone or keys(early) == {b"own"}

        set_aside(early)
        # zetcdctl would aim a step's command at the member that was asked, which is the wrong cluster.
        assert not any(each.command for each in steps)
        said = " ".join(each.text for each in steps)
        commands = [shlex.split(each) for each in re.findall("`(.+? add .+?)`", said)]
        assert len(commands) == (0 if is_alone else 1)
        for _, *words in commands:
            done = Control([first.endpoint]).run(*words)
            assert done.returncode == 0, done.stderr
        settings = dict(re.findall(r'([\w-]+) = "(.*?)"', said))
        state = f'initial-cluster-state = "{settings["initial-cluster-state"]}"'
        early.write_config(settings["initial-cluster"], state)
        early.start()
        assert wait_started(client, early).is_learner
        wait_until(lambda: "member-not-joined" not in codes_at(first), "the finding ends")
        wait_until(
            lambda: early.attempt(lambda own: own.get(b"a", serializable=True).count), "data"
        )
