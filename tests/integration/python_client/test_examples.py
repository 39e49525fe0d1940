"""Checks that the Python client examples behave as their opening lines describe."""

import json
import signal

import pytest

from tests.integration.cluster import wait_until
from tests.integration.python_client.programs import ROOT, gunicorn, running

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("sigint_is_heard")]
EXAMPLES = ROOT / "examples"


@pytest.fixture
def endpoints(shared):
    return shared.endpoints


def test_service_discovery(endpoints):
    program = EXAMPLES / "service_discovery.py"
    with running(program, "list", ENDPOINTS=endpoints) as user:
        assert user.stdout.readline() == "instances:\n"
        with running(program, "register", "web1:80", ENDPOINTS=endpoints) as instance:
            assert instance.stdout.readline() == "registered\n"
            assert user.stdout.readline() == "instances: web1:80\n"
            instance.send_signal(signal.SIGINT)
            assert user.stdout.readline() == "instances:\n"
            assert instance.wait() == 0


def test_the_examples_stay_within_the_prefix_of_their_grant(secured):
    report = str(secured.grant("report", "/jobs/report/"))
    with running(EXAMPLES / "singleton_job.py", CREDENTIALS=report) as job:
        assert job.stdout.readline() == "finished step 1\n"
    web = str(secured.grant("web", "/services/web/"))
    with running(
        EXAMPLES / "service_discovery.py", "register", "a:80", CREDENTIALS=web
    ) as instance:
        assert instance.stdout.readline() == "registered\n"
    directory = secured.grant("service", "services/", "settings/", "scheduler/")
    with running(EXAMPLES / "service.py", directory, "one") as service:
        assert service.stdout.readline().startswith("one leads")
    settings = str(secured.grant("settings", "/config/", read_only=True))
    with gunicorn(EXAMPLES / "live_config.py", CREDENTIALS=settings) as post:
        assert json.loads(post())["greeting"] == "Hello"


def test_live_configuration(client, endpoints):
    with gunicorn(EXAMPLES / "live_config.py", ENDPOINTS=endpoints) as post:

        def greetings():
            return {json.loads(post())["greeting"] for _ in range(20)}

        assert greetings() == {"Hello"}
        client.put("/config/greeting", "Good morning")
        wait_until(lambda: greetings() == {"Good morning"}, "the workers have the new setting")


def test_a_job_runs_on_one_machine_at_a_time(client, endpoints):
    program = EXAMPLES / "singleton_job.py"
    with running(program, ENDPOINTS=endpoints) as first:
        assert first.stdout.readline() == "finished step 1\n"
        (held,) = client.get_prefix("/jobs/report/lock/").kvs
        with running(program, ENDPOINTS=endpoints) as second:
            wait_until(lambda: client.get_prefix("/jobs/report/lock/").count == 2, "both queue up")
            revision = client.lease_revoke(held.lease).header.revision
            last = int(client.get("/jobs/report/progress", revision=revision).kvs[0].value)
            assert second.stdout.readline() == f"finished step {last + 1}\n"
            (progress,) = client.get("/jobs/report/progress").kvs
            assert progress.version == int(progress.value), "a step was recorded twice"
