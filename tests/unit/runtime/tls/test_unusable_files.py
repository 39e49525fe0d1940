"""Tests that every certificate file error includes the setting, the path and a suggested fix."""

from __future__ import annotations

from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.certificates import Authority
from zetcd.config import Config, TransportSecurity
from zetcd.runtime.tls.contexts import client_side, server_side
from zetcd.runtime.tls.unusable_files import UnusableFile, revoked_serials


def files(directory: Path) -> dict[str, Path]:
    """Return a usable file for every setting."""
    authority = Authority(directory / "authority")
    server, client = authority.issue("server"), authority.issue("client")
    return {
        "cert-file": server.certificate,
        "key-file": server.key,
        "client-cert-file": client.certificate,
        "client-key-file": client.key,
        "trusted-ca-file": authority.file,
        "client-crl-file": authority.revoke(directory / "revoked", 17),
    }


def use(paths: dict[str, Path]) -> None:
    named = {key.replace("-", "_"): str(path) for key, path in paths.items()}
    security = TransportSecurity(**named)  # type: ignore[arg-type]
    server_side(Config(), security)
    client_side(Config(), security)


KEYS = (
    "cert-file",
    "key-file",
    "client-cert-file",
    "client-key-file",
    "trusted-ca-file",
    "client-crl-file",
)


@pytest.mark.parametrize("key", KEYS)
def test_a_file_that_is_not_what_it_should_be(tmp_path: Path, key: str) -> None:
    paths = files(tmp_path)
    use(paths)
    wrong = {
        "rubbish": ("does not contain a ", "specify the correct file"),
        "none": ("cannot be read: No such file or directory", "correct the path"),
        "directory": ("cannot be read: Is a directory", "specify a file rather than a directory"),
    }
    (tmp_path / "rubbish").write_text("rubbish")
    (tmp_path / "directory").mkdir()
    for name, (why, mend) in wrong.items():
        path = tmp_path / name
        with pytest.raises(UnusableFile) as caught:
            use({**paths, key: path})
        assert str(caught.value).startswith(f"{key} {path}: {why}")
        assert mend in caught.value.mend


def test_a_key_with_a_password_and_one_of_another_certificate(tmp_path: Path) -> None:
    paths = files(tmp_path)
    with pytest.raises(UnusableFile, match=f"does not match cert-file {paths['cert-file']}"):
        use({**paths, "key-file": paths["client-key-file"]})
    key = load_pem_private_key(paths["key-file"].read_bytes(), None)
    locked = tmp_path / "locked"
    locked.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.BestAvailableEncryption(b"secret"),
        )
    )
    with pytest.raises(UnusableFile, match=rf"key-file {locked}: .*password"):
        use({**paths, "key-file": locked})


@pytest.mark.parametrize("is_der", [True, False])
def test_revoked_certificates(tmp_path: Path, is_der: bool) -> None:
    path = Authority(tmp_path / "authority").revoke(tmp_path / "list", 17, 18, is_der=is_der)
    assert revoked_serials(str(path)) == {17, 18}
    assert revoked_serials("") == frozenset()
    path.write_bytes(b"-----BEGIN nothing")
    with pytest.raises(ValueError):
        revoked_serials(str(path))


def test_every_revocation_list_counts_and_none_is_skipped(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path, one, other = tmp_path / "list", Authority(tmp_path / "one"), Authority(tmp_path / "other")
    first, second = one.revoke(path, 1).read_bytes(), other.revoke(path, 2).read_bytes()
    third, der = one.revoke(path, 3).read_bytes(), one.revoke(path, 4, is_der=True).read_bytes()
    path.write_bytes(one.file.read_bytes() + first + b"# comment\n" + second + third)
    assert revoked_serials(str(path)) == {1, 2, 3}
    for content, serials, is_damaged in (
        (first + der + third, {1, 3, 4}, False),
        (der, {4}, False),
        (first + second[:100], {1}, True),
        (first + second[:100] + der, {1, 4}, True),
        (first + der[:100] + third, {1, 3}, True),
    ):
        caplog.clear()
        path.write_bytes(content)
        assert revoked_serials(str(path)) == serials
        assert (f"{path} contains a damaged" in caplog.text) == is_damaged
    for content in (first + second[:100] + third, der + first, der + der):
        path.write_bytes(content)
        with pytest.raises(ValueError):
            revoked_serials(str(path))
