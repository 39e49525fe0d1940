"""Tests setting up a cluster with init and join, using --dir.

The same scenario runs under systemd in tests/manual/test_setup.py.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration import sites
from tests.integration.cluster import wait_until
from zetcd.config import load_config
from zetcd.errors import AuthFailed, PermissionDenied
from zetcd.setup import learner
from zetcd.setup.host import Host
from zetcd.setup.recovery import make_recovery_file
from zetcd.setup.secret import read_secret

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


site = sites.site


def test_the_first_recovery_file_restores_data_and_access_after_a_rotation(site):
    site.type("a", "grant shop --prefix /shop/")
    site.type("a", "grant shop --prefix /other/", "in use with different permissions")
    site.type("a", "grant root --prefix /", "in use with different permissions")
    site.type("a", "grant other --prefix /other/ --out shop", "contains other files")
    with site.client("a", "shop/client") as shop:
        shop.put(b"/shop/1", b"old key")
        with pytest.raises(PermissionDenied):
            shop.get(b"/other/1")
    site.archive("a")
    for stage in ("begin", "switch", "finish"):
        site.type("a", f"rotate {stage}")
        site.stop("a")
        site.start("a")
        if stage == "begin":
            site.type("a", "grant shop --prefix /shop/")
    with site.native_shop("a") as shop:
        revision = shop.put(b"/shop/2", b"new key").header.revision
    site.type("b", "init --restore recovery.secret", "is still running")
    site.stop("a")
    site.archive("a")

    foreign = site.directory / "foreign.secret"
    make_recovery_file(Host.of(site.directory), foreign, "archive")
    site.type(
        "b", "init --restore foreign.secret", "the archive is damaged or belongs to another cluster"
    )
    site.type("b", "init --restore recovery.secret --dry-run")
    site.type(
        "b", "init --restore recovery.secret --to-revision 99", "revision 99 is not available"
    )
    site.type("b", "init --restore recovery.secret")
    site.start("b")
    with site.client("b", "shop/client") as shop, site.client("b") as root:
        found = shop.get_prefix(b"/shop/")
        assert [each.value for each in found.kvs] == [b"old key", b"new key"]
        assert found.header.revision > revision
        root.user_delete("shop")
        with pytest.raises(PermissionDenied):
            shop.get(b"/shop/1")
    with pytest.raises(AuthFailed), site.native_shop("b") as shop:
        shop.get(b"/shop/1")
    site.type("b", "grant shop --prefix /shop/", "may have been revoked")
    with site.client("b") as root:
        root.role_delete("shop")
    site.type("b", "grant shop --prefix /shop/")
    site.type(
        "c", "init --restore recovery.secret", f"running at https://127.0.0.1:{site.ports['b']}"
    )
    # A second restore uses the history of the restored cluster, not of the original one.
    site.stop("b")
    site.archive("b")
    restored = read_secret(site.directory / "b/join.secret").cluster_id
    first = read_secret(site.directory / "a/join.secret").cluster_id
    site.type(
        "c",
        "init --restore recovery.secret --to-revision 2",
        f"--cluster: {first:016x}",
    )
    site.type("b", f"init --restore recovery.secret --cluster {first:x}", "already been restored")
    assert "To restore to a different point" in site.type("b", "init --restore recovery.secret")
    assert f"of cluster {restored:016x}" in site.type("c", "init --restore recovery.secret")


def test_a_restored_cluster_is_the_default_even_if_its_archive_has_only_a_base_backup(site):
    site.archive("a")
    with site.client("a") as root:
        root.put(b"key", b"value")
    site.stop("a")
    site.archive("a")
    site.type("b", "init --restore recovery.secret")
    site.start("b")
    site.stop("b")
    site.archive("b")
    restored = f"{read_secret(site.directory / 'b/join.secret').cluster_id:016x}"
    for segment in site.directory.glob(f"archive/{restored}/log/*"):
        segment.unlink()
    # The choice needs no times.
    for manifest in site.directory.glob(f"archive/{restored}/base/*.json"):
        manifest.unlink()
    assert f"of cluster {restored}" in site.type("c", "init --restore recovery.secret")
    # 0.13.0 recorded none.
    for choice in site.directory.glob("archive/*/lines/*"):
        choice.unlink()
    site.type("d", "init --restore recovery.secret", f"--cluster {restored}")


def test_a_learner_is_promoted_although_the_cluster_was_away_for_a_while(site, capsys):
    site.type("b", "join a/join.secret")
    site.start("b")
    with site.client("a") as client:
        (own,) = [each for each in client.member_list().members if each.is_learner]
    site.stop("a")
    with site.client("a", timeout=1) as client, ThreadPoolExecutor(1) as pool:
        promotion = pool.submit(learner.promote, client, own)
        wait_until(
            lambda: promotion.done() or "Waiting for the cluster" in capsys.readouterr().out,
            "a call has failed",
        )
        site.start("a")
        assert promotion.result().voters == 2


def test_values_under_the_disk_key_of_an_abandoned_rotation_are_restored(site):
    assert "Restart each application" in site.type("a", "rotate begin")
    site.stop("a")
    site.start("a")
    with site.client("a") as root:
        root.put(b"key", b"value")
    site.stop("a")
    site.archive("a")
    (begun,) = site.directory.glob("archive/setup/*-2-1-*.age")
    aside = begun.rename("aside")
    site.type("b", "init --restore recovery.secret", "key")
    aside.rename(f"{begun}.abandoned")
    restore = "init --restore recovery.secret --to-revision"
    assert "restored revision 2 " in site.type("b", f"{restore} 2")
    assert "will be skipped" in site.type("b", f"{restore} 2")
    site.type("b", f"{restore} 1", "already been restored with --to-revision 2")
    # 0.5.0 did not write this file.
    (site.directory / "b/restored-with").unlink()
    assert "will be skipped" in site.type("b", f"{restore} 2")


def test_members_join_and_one_is_replaced(site, tmp_path):
    (tmp_path / "second").mkdir()
    site.type("d", "init --archive second --dir foreign")
    foreign = tmp_path / "foreign/join.secret"
    foreign.write_text(foreign.read_text().replace(f":{site.ports['d']}", f":{site.ports['a']}"))
    site.type("b", "join foreign/join.secret", "The secret either belongs to another cluster")
    site.type("a", "join foreign/join.secret", "is for a different one")
    site.type("b", "join a/join.secret --name a", "the name is already in use")
    site.type("b", "join a/join.secret --replace x", "expected one of a")
    site.type("b", "join a/join.secret --replace a", "it is still running")
    own = (tmp_path / "a/join.secret").read_text()
    (tmp_path / "moved").write_text(own.replace('/archive"', '/second"'))
    site.type("b", "join moved", "cannot find this cluster's archive")
    site.type("b", "join a/join.secret --dry-run")
    assert (len(site.members()), (tmp_path / "b").exists()) == (1, False)

    config = tmp_path / "a/config.toml"
    audit = f'[audit]\nfile = "{tmp_path}/audit.log"\n'
    edited = config.read_text().replace("ttl=1h", "ttl=5m")
    config.write_text(f"quota-backend-bytes = {5 << 30}\n{edited}{audit}")
    site.stop("a")
    site.start("a")
    assert "not carried over: auth-token, audit.file, the archive's retention." in site.join("b")
    both = ",".join(f"https://127.0.0.1:{site.ports[name]}" for name in "ba")
    assert f'ZETCD_ENDPOINTS="{both}"' in (tmp_path / "b/root.env").read_text()
    assert load_config("b/config.toml").quota_bytes() == 5 << 30
    with site.client("a") as client:
        assert "backup-missing" in {each.code for each in client.health().findings}
    site.join("c")
    site.stop("c")
    wait_until(lambda: [e.state for e in site.members()] == ["ok", "ok", "missing"], "c is missed")
    said = site.join("d", "--replace c")
    for scheme, offset in (("https", 0), ("tcp", 3)):
        urls = ",".join(f"{scheme}://127.0.0.1:{site.ports[name] + offset}" for name in "abd")
        assert f": {urls}\n" in said
    wait_until(lambda: [e.name for e in site.members() if e.counts] == list("abd"), "d votes")
    site.type("c", "join a/join.secret", "no longer in the cluster")

    site.archive("a")
    site.stop("a")
    site.type("c", "init --restore recovery.secret --dir new", "is still running")
    site.start("a")

    for name in "ab":
        (tmp_path / name / "archive.env").write_text(f"EDITED_ON={name}\n")
    site.type("a", "rotate begin")
    site.type("b", "rotate begin", "another member has already started")
    site.type("a", "rotate switch", "does not accept the new keys yet")
    site.type("c", "join b/join.secret --dir new", "predates the latest zetcd rotate step")

    # Neither a key rotation nor the newer secret that it produces replaces a machine's archive credentials.
    site.type("b", "join a/join.secret")
    for name in "ab":
        assert read_secret(tmp_path / name / "join.secret").archive.variables == {"EDITED_ON": name}
    assert (tmp_path / "b/archive.env").read_text().splitlines()[1:] == ['EDITED_ON="b"']
