"""Tests that every certificate file error includes the setting, the path and a suggested fix."""

from __future__ import annotations

from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.certificates import Authority
from zetcd.config import Config, TransportSecurity
from zetcd.runtime.tls.contexts import client_side, server_side
from zetcd.runtime.tls.unusable_files import UnusableFile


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
    if key == "client-crl-file":
        del wrong["rubbish"]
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
