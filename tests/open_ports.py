"""Finds the ports at which a member serves keys to a caller that has neither a certificate nor a key."""

from __future__ import annotations

from zetcd.config import Config
from zetcd.config.urls import is_secure


def open_urls(config: Config) -> list[str]:
    """Return the URLs of those ports. The metrics port serves no keys, and peers have their own authority."""
    has_certificates = config.client_transport_security.requires_certificates
    urls = [each for each in config.etcd_api_urls() if not (has_certificates and is_secure(each))]
    if config.gateway.native_processes and not config.native_key_file:
        urls += config.listen_native_client_urls
    return urls


def opened_switches(config: Config) -> list[str]:
    """Return the settings that admit more than their defaults do."""
    default = Config()
    names = ("cors", "enable_pprof", "allow_clear_native_clients", "password_length_min")
    opened = [each for each in names if getattr(config, each) != getattr(default, each)]
    return opened + ["console"] * (config.console not in ("off", default.console))
