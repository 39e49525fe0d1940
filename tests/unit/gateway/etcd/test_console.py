"""The console's files: who gets them, with which headers, and what they may contain."""

from __future__ import annotations

import gzip
import re

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.transport.http.browser import Browser, request_of
from zetcd.commands.etcd.settings import Settings
from zetcd.commands.etcd.translation import translate
from zetcd.config import config_from_table
from zetcd.gateway.etcd.console import FOLDER
from zetcd.gateway.transport.http import HttpOptions, Surface

FILES = sorted(each for each in FOLDER.glob("*.*") if each.suffix != ".py")
OWN = {"Host": "127.0.0.1:2379"}


def get(path, headers=OWN, method="GET", **options):
    stage = EtcdStage(http=HttpOptions(**{"console": "read", **options}))
    number = stage.connect(request_of(method, path, "", headers).encode())
    stage.finish()
    head, _, body = bytes(stage.heard[number]).partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    found = dict(line.split(": ", 1) for line in lines)
    return int(first.split()[1]), {name.lower(): value for name, value in found.items()}, body


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_a_file_is_served_small_with_the_policy_and_without_cors(file):
    asked = OWN | {"Accept-Encoding": "gzip", "Origin": "http://other.example"}
    status, headers, body = get(f"/console/{file.name}", asked)
    assert (status, gzip.decompress(body)) == (200, file.read_bytes())
    assert len(body) < 50_000
    assert "frame-ancestors 'none'" in headers["content-security-policy"]
    assert headers["cross-origin-resource-policy"] == "same-origin"
    assert "access-control-allow-origin" not in headers


def test_the_files_keep_their_budget_and_make_no_markup_from_text():
    texts = [each.read_text() for each in FILES if each.name != "kubernetes.json"]
    assert sum(len(each.encode()) for each in texts) <= 120_000
    forbidden = r"innerHTML|outerHTML|insertAdjacentHTML|\beval\(|style=|https?://(?!www\.w3\.org)"
    assert re.findall(forbidden, "".join(texts)) == []


def test_an_unchanged_file_is_not_sent_again_and_the_settings_say_the_mode():
    _, headers, body = get("/console/")
    assert body == (FOLDER / "index.html").read_bytes()
    assert get("/console/", OWN | {"If-None-Match": headers["etag"]})[::2] == (304, b"")
    assert get("/console/settings.json", console="edit")[2] == b'{"console":"edit"}'
    assert get("/console")[1]["location"] == "console/"


@pytest.mark.parametrize(
    ("path", "options"),
    [
        ("/console/", {"console": "off"}),
        ("/console/", {"has_json_gateway": False}),
        ("/console/__init__.py", {}),
        ("/console/..%2fconsole%2fmain.js", {}),
        ("/consoles", {}),
    ],
)
def test_what_is_not_there(path, options):
    assert get(path, **options)[0] == 404


def test_a_listener_for_metrics_has_no_console_and_files_cannot_be_posted():
    browser = Browser(Surface.METRICS, console="read")
    browser.say(request_of("GET", "/console/", "", OWN))
    assert browser.answer()[0] == 404
    assert get("/console/", method="POST")[0] == 405


def test_a_name_that_is_not_known_to_be_the_members_is_told_what_to_set():
    status, _, body = get("/console/", {"Host": "ops.example"})
    assert status == 421
    assert b'host-whitelist = ["*", "ops.example"]' in body
    assert get("/console/", {"Host": "ops.example"}, host_whitelist=("*", "ops.example"))[0] == 200


@pytest.mark.parametrize(
    ("headers", "cors", "is_served"),
    [
        ({"Host": "any.example"}, "*", True),
        (OWN | {"Origin": "http://127.0.0.1:2379"}, "*", True),
        (OWN | {"Origin": "http://other.example", "Sec-Fetch-Site": "cross-site"}, "*", False),
        (OWN | {"Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"}, "*", True),
        (OWN | {"Origin": "http://proxy.example"}, "http://proxy.example", True),
        # A name that another page has pointed at this member.
        ({"Host": "x.example", "Origin": "http://x.example"}, "*", False),
    ],
)
def test_the_consoles_calls_are_for_programs_and_own_pages(headers, cors, is_served):
    status, found, _ = get("/v3/zetcd/children", headers, "POST", cors=(cors,))
    assert status == (200 if is_served else 403)
    assert "access-control-allow-origin" not in found


def test_only_zetcds_own_configuration_has_a_console_by_default():
    assert config_from_table({}).console_url().endswith(":2379/console/")
    for given, mode in (({}, "off"), ({"zetcd-console": "edit"}, "edit")):
        config = config_from_table(translate(Settings(given)).table)
        assert (config.console, bool(config.console_url())) == (mode, mode != "off")
