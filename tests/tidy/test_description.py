"""Tests the descriptions that a package index shows for the Python packages."""

import os
import re
import subprocess
import sys
import tarfile
import zipfile

import pytest

from tools.release.description import describe, repository_of
from tools.release.wheels import ROOT
from zetcd import __version__

REPOSITORY = "https://example.org/me/zetcd"


def run_hatchling(project, repository, *arguments):
    command = [sys.executable, "-m", "hatchling", *arguments]
    environment = os.environ | {"ZETCD_REPOSITORY": repository, "PYTHONUTF8": "1"}
    return subprocess.check_output(command, cwd=project, env=environment, encoding="utf-8")


@pytest.mark.parametrize(
    ("folder", "name"), [(".", "'zetcd[backup]'"), ("clients/python", "zetcd-client")]
)
def test_a_description_installs_its_package_and_links_to_the_tag(folder, name):
    text = run_hatchling(ROOT / folder, REPOSITORY, "metadata", "readme")
    assert re.findall(r"pip install (.*)", text)[0] == name
    assert not re.search("URL-OF|not published|image yourself", text)
    links = re.findall(r"\]\(([^)#]+)", text)
    assert links
    for link in links:
        view = "raw" if link.endswith((".png", ".svg")) else "blob"
        start, _, path = link.partition(f"/v{__version__}/")
        assert start == f"{REPOSITORY}/{view}"
        assert (ROOT / path).exists(), link


@pytest.mark.slow
def test_a_wheel_keeps_the_description_of_its_source_package(tmp_path):
    run_hatchling(ROOT / "clients/python", REPOSITORY, "build", "-t", "sdist", "-d", tmp_path)
    with tarfile.open(next(tmp_path.glob("*.tar.gz"))) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    name = f"zetcd_client-{__version__}"
    run_hatchling(tmp_path / name, "", "build", "-t", "wheel", "-d", tmp_path)
    with zipfile.ZipFile(next(tmp_path.glob("*.whl"))) as wheel:
        assert REPOSITORY.encode() in wheel.read(f"{name}.dist-info/METADATA")


@pytest.mark.parametrize(
    ("remote", "address"),
    [
        (REPOSITORY, REPOSITORY),
        ("https://me:secret@example.org/me/zetcd.git/", REPOSITORY),
        ("git@example.org:me/zetcd.git", REPOSITORY),
        ("ssh://git@example.org:2222/me/zetcd.git", REPOSITORY),
        ("file:///srv/zetcd", ""),
    ],
)
def test_the_address_comes_from_the_remote_without_credentials(
    remote, address, tmp_path, monkeypatch
):
    monkeypatch.delenv("ZETCD_REPOSITORY", raising=False)
    for arguments in (["init", "--quiet"], ["remote", "add", "origin", remote]):
        subprocess.run(["git", *arguments], cwd=tmp_path, check=True)
    assert repository_of(tmp_path) == address


def test_a_checkout_without_a_host_keeps_its_readme(tmp_path, monkeypatch):
    monkeypatch.delenv("ZETCD_REPOSITORY", raising=False)
    (tmp_path / "README.md").write_text("[a](b.md)")
    assert describe(tmp_path, "README.md", "1")["text"] == "[a](b.md)"


def test_an_address_without_a_host_is_rejected(monkeypatch):
    monkeypatch.setenv("ZETCD_REPOSITORY", "me/zetcd")
    with pytest.raises(ValueError, match="ZETCD_REPOSITORY"):
        repository_of(ROOT)
