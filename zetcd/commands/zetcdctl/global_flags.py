"""The table of zetcdctl's global flags, which the fast path shares with the regular client.

Each flag also has a variable, such as ``ETCDCTL_WRITE_OUT``. A flag replaces its variable, and an empty variable
counts as unset.
"""

from __future__ import annotations

lazy from collections.abc import Container, Mapping

from zetcd.commands.flag_parser import DURATION, INTEGER, LIST, REFUSED, SWITCH, CommandLine, Flag

#: The default of ``--command-timeout``.
COMMAND_SECONDS = 5.0
#: The help text of each global flag.
GLOBAL_FLAGS = {
    Flag("endpoints", LIST): "comma-separated list of endpoints; use tcp://host:2382 for the native protocol, and "
    "http:// or https:// for the etcd API",
    Flag("follow-members", SWITCH): "let long-running commands turn to the members' advertised URLs when none of "
    "the endpoints serves (default: if the members advertise one of several remote endpoints, except for make-mirror)",
    Flag("write-out"): "output format (fields, json, simple, table)",
    Flag("hex", SWITCH): "print byte strings as hex encoded strings",
    Flag("debug", SWITCH): "print the effective global flags to stderr",
    Flag("dial-timeout", DURATION): "timeout for connecting to each endpoint, unless --command-timeout is given and "
    "shorter; with 0s, the endpoints share the command timeout",
    Flag("command-timeout", DURATION): "timeout for short-running commands",
    Flag("keepalive-time", DURATION): "ignored, because the server controls keepalive pings",
    Flag("keepalive-timeout", DURATION): "ignored, because the server controls keepalive pings",
    Flag("max-request-bytes", INTEGER): "ignored, because the server sets the request size limit",
    Flag("max-recv-bytes", INTEGER): "ignored, because the client does not limit the response size",
    Flag("insecure-transport", SWITCH): "disable transport security for endpoints that do not specify a scheme",
    Flag("insecure-discovery", SWITCH): "accepted for compatibility, but ignored",
    Flag("insecure-skip-tls-verify", SWITCH): "skip server certificate verification (for testing only)",
    Flag("cert", empty=REFUSED): "path to the client's certificate (for https:// endpoints) or public key "
    "(optional, for tcp:// endpoints)",
    Flag("key", empty=REFUSED): "path to the client's TLS private key (for https:// endpoints) or secret key "
    "(for tcp:// endpoints)",
    Flag("cacert", empty=REFUSED): "CA bundle for verifying https:// endpoints, or file containing the members' "
    "public keys for tcp:// endpoints",
    Flag("user"): "name[:password] for authentication (prompts for the password if it is omitted)",
    Flag("password"): "password for authentication (if set, --user must contain only the user name)",
    Flag("auth-jwt-token"): "authentication token to use instead of --user and --password",
    Flag("discovery-srv"): "not implemented",
    Flag("discovery-srv-name"): "not implemented",
}  # fmt: skip


def variable_of(name: str) -> str:
    """Return the environment variable for the flag with the given name."""
    return "ETCDCTL_" + name.upper().replace("-", "_")


def from_variables(environment: Mapping[str, str], given: Container[str]) -> dict[str, str]:
    """Return the text that the variables give to each flag whose name is not in ``given``."""
    line = CommandLine()
    for flag in GLOBAL_FLAGS:
        if flag.name not in given and (text := environment.get(variable_of(flag.name))):
            line.set(flag, text)
    return {name: str(text) for name, text in line.values.items()}
