"""Identifies the client that is overloading or filling up the cluster, and suggests a narrowly targeted limit.

Limits apply to users and prefixes, not to addresses. If the client has no user of its own, the limit is suggested for
the prefix that it uses most. The advice warns if the limit would also affect other clients.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from zetcd.common.shell_text import shell_quote
from zetcd.health.top.flows import load_of, parent_of, sum_by_key, total_of
from zetcd.health.top.write_history import latest_writes
from zetcd.health.verdict import Step
from zetcd.health.words import mebibytes, pluralize
from zetcd.messages.limits import Limit
from zetcd.messages.request_text import printable
from zetcd.messages.top import Flow, GatewayTraffic, Usage

#: A client is considered dominant if it generates this many times the load of the next busiest client, or half of the
#: total load.
_OUTLIER_FACTOR: Final = 5
#: Minimum load per second for a client to be considered heavy.
_HEAVY_LOAD: Final = 20
#: A client is blamed for the store's growth only if its writes amount to at least this fraction of the store size.
_GROWTH_SHARE_MIN: Final = 0.1
#: A suggested limit allows `_HEAVY_LOAD_FACTOR` times the heavy client's load, plus `_HEADROOM_FACTOR` times the load
#: of the other clients.
_HEAVY_LOAD_FACTOR: Final = 0.1
_HEADROOM_FACTOR: Final = 2
#: A limit is suggested only if it leaves the client at most this share of what it limits.
_REMAINING_SHARE_MAX: Final = 0.5
#: A limit on the write rate or on the number of watchers is suggested only if the client reaches the corresponding
#: threshold, or if written bytes are most of its load.
_WRITE_RATE_MIN: Final = 64 * 1024
_WATCHERS_MIN: Final = 1_000
#: Traffic from one user and address is treated as several clients (behind a proxy, for example) if it uses more than
#: this many additional prefixes.
_FURTHER_PREFIXES_MAX: Final = 2
#: Maps each numeric field of `Limit` to the corresponding ``limit set`` flag.
_FLAGS: Final = {
    "requests": "requests",
    "write_rate": "write-rate",
    "watches": "watches",
    "leases": "leases",
    "keys": "keys",
    "stored_bytes": "bytes",
    "request_keys": "request-keys",
    "response_bytes": "response-bytes",
    "connections": "connections",
}
#: What each suggested field of `Limit` reduces. A limit does not close the watchers that exist.
_LIMITED: Final = {"requests": "calls", "write_rate": "written bytes", "watches": "future watchers"}


class _Cut(NamedTuple):
    """A value for one field of `Limit`, and the share that it leaves to the heavy client."""

    limit: int
    share: float


def advice_for(
    gateways: Sequence[GatewayTraffic], seconds: int, limits: Sequence[Limit], *, has_users: bool
) -> Step:
    """Return advice about the client with the highest load, given the existing ``limits``."""
    flows = [flow for each in gateways for flow in each.flows]
    own = _heaviest_client(flows)
    if has_users and own and not own[0].user and _is_heavy(own, flows, seconds):
        return Step(
            f"The highest load comes from {_address(own[0])}. It consists of logins or calls without a valid "
            "user. Limits do not apply to these calls, so stop the client at that address instead."
        )
    own, place = _suspect(flows, needs_user=has_users)
    if not own:
        return Step("No client has used the cluster in this period.")
    if not _is_heavy(own, flows, seconds):
        return Step("No single client stands out as a source of high load.")
    if place is None:
        return Step(
            f"The highest load comes from {_address(own[0])}. That client cannot be limited because its calls "
            "have neither a user nor a common key prefix. Stop the client at that address, or give each client "
            "its own user."
        )
    text = _sentences(place, own, flows, seconds)
    return _limit_advice(text, place, _suggested_limits(place, set(own), gateways, seconds), limits)


def growth_advice(
    gateways: Sequence[GatewayTraffic], store_bytes: int, limits: Sequence[Limit]
) -> Step:
    """Return advice about the client that filled up the store, even if it stopped writing long ago."""
    spans = latest_writes((span for each in gateways for span in each.writes), store_bytes)
    flows = [flow for each in spans for flow in each.flows]
    own, place = _suspect(flows)
    size = total_of(own).received_bytes
    if size <= _GROWTH_SHARE_MIN * store_bytes:
        text = "No single client has written a large share of the stored data since the members started."
        return Step(f"{text} See which prefixes use the most space:", "zetcdctl du")
    mine = set(own)
    active = [each for each in spans if mine.intersection(each.flows)]
    below, part = _whereabouts(own)
    text = (
        f"The heaviest writer is {_describe_client(own[0])}, which wrote about "
        f"{mebibytes(int(size))}{below}, {_until(min(each.age_seconds for each in active))}.{part}"
    )
    if place is None:
        return Step(
            f"{text} A limit cannot be applied to that client. Stop the client on its host, or give each client "
            "its own user."
        )
    shared = total_of(each for each in flows if _covers(place, each) and each not in mine)
    seconds = max(1.0, sum(each.seconds for each in active))
    cuts = {"write_rate": _cut([(size / seconds, shared.received_bytes / seconds)], unit=1024)}
    return _limit_advice(text + _side_effect(place, own, flows), place, cuts, limits)


def writer_text(gateways: Sequence[GatewayTraffic], seconds: int) -> str:
    """Describe the client that makes the most writes, or return "" if no write was counted.

    The table also counts rejected writes, so a client that has stored nothing is set apart.
    """
    flows = [flow for each in gateways for flow in each.flows]
    writes = [replace(each, usage=Usage(each.usage.writes)) for each in flows if each.usage.writes]
    spans = [span for each in gateways for span in each.writes if span.age_seconds <= seconds]
    stored = {(each.user, each.address) for span in spans for each in span.flows}
    # A span merges its small flows, which then stand for any address or any client.
    storing = [x for x in writes if stored & {(x.user, x.address), (x.user, None), (None, None)}]
    busiest, own = _heaviest_client(writes), _heaviest_client(storing)
    sentences = []
    if busiest != own:
        sentences.append(
            f"{_share(busiest, writes)} of the writes are calls from {_describe_client(busiest[0])} that stored no "
            "value, such as rejected puts or deletions."
        )
    if own:
        below, part = _whereabouts(own)
        sentences.append(
            f"{'Apart from those, the' if sentences else 'The'} most writes come from {_describe_client(own[0])}"
            f"{below}: {_share(own, writes)} of them, with {_per_second(_load(own), seconds)} per second.{part}"
        )
    return " ".join(sentences)


def _share(part: Sequence[Flow], whole: Sequence[Flow]) -> str:
    return f"{100 * _load(part) / (_load(whole) or 1):.0f} %"


def _whereabouts(own: Sequence[Flow]) -> tuple[str, str]:
    """Return a phrase for the prefix that has all of a client's writes, or else a sentence for one that has most."""
    prefix = _main_prefix(own)
    share = _share([each for each in own if each.prefix.startswith(prefix)], own)
    if share == _share(own, own):
        return _below(prefix), ""
    return "", f" Of its writes, {share} are{_below(prefix)}."


def _until(age_seconds: float) -> str:
    minutes = int(age_seconds // 60)
    if not minutes:
        return "most recently within the last minute"
    ago = pluralize(minutes, "minute", "minutes") if minutes < 120 else f"{minutes // 60} hours"
    return f"but has not written for at least {ago}"


def _limit_advice(text: str, place: Limit, cuts: dict[str, _Cut], limits: Sequence[Limit]) -> Step:
    cuts = {name: cut for name, cut in cuts.items() if cut.share <= _REMAINING_SHARE_MAX}
    if not cuts:
        return Step(
            f"{text} No limit would reduce this load much. If it is unwanted, stop the client on its host."
        )
    before = next((each for each in limits if Limit(each.user, each.prefix) == place), place)
    lower = {
        name: cut
        for name, cut in cuts.items()
        if not 0 < getattr(before, name) <= _HEADROOM_FACTOR * cut.limit
    }
    if not lower:
        return Step(
            f"{text} The existing limit is already low enough. Note that the numbers shown include rejected calls."
        )
    effects = " and ".join(
        f"its {_LIMITED[name]} to about {100 * cut.share:.0f} %" for name, cut in lower.items()
    )
    text += f" If this load is unwanted, the following limit will reduce {effects}:"
    # `limit set` replaces the whole limit, so the command repeats the existing values.
    return Step(text, _command(replace(before, **{name: cut.limit for name, cut in lower.items()})))


def _suspect(flows: Sequence[Flow], *, needs_user: bool = False) -> tuple[list[Flow], Limit | None]:
    """Return the heaviest client's flows that a suggested limit would cover, along with the limit's target."""
    own = _heaviest_client([each for each in flows if each.user or not needs_user])
    place = _limit_target(own, flows) if own else None
    return [each for each in own if place is None or _covers(place, each)], place


def _heaviest_client(flows: Sequence[Flow]) -> list[Flow]:
    """Return the flows of the client (one user at one address) with the highest load."""
    clients = sum_by_key(
        ((each.user, each.address), each.usage) for each in flows if each.user is not None
    )
    client = max(clients, key=lambda each: load_of(clients[each]), default=None)
    return [each for each in flows if (each.user, each.address) == client]


def _main_prefix(own: Sequence[Flow]) -> bytes:
    """Return the client's main prefix, descending the hierarchy for as long as one child dominates the load."""
    prefix = b""
    while True:
        below = [each for each in own if each.prefix.startswith(prefix)]
        children = sum_by_key((_child(prefix, each.prefix), each.usage) for each in below)
        whole = _load(below)
        # The keys directly below a prefix compete with its children. Calls without any prefix do not.
        direct = load_of(children.pop(prefix, Usage())) if prefix else 0.0
        children.pop(b"", None)
        loads = sorted(((load_of(usage), child) for child, usage in children.items()), reverse=True)
        second = max(direct, loads[1][0] if loads[1:] else 0)
        if not loads or not _is_outlier(loads[0][0], second, whole):
            return prefix
        prefix = loads[0][1]


def _child(parent: bytes, prefix: bytes) -> bytes:
    """Return ``prefix`` truncated to one level below ``parent``."""
    while len(parent_of(prefix)) > len(parent):
        prefix = parent_of(prefix)
    return prefix


def _is_outlier(first: float, second: float, whole: float) -> bool:
    is_far_ahead = first >= _OUTLIER_FACTOR * second and first >= whole / _OUTLIER_FACTOR
    return is_far_ahead or (first > whole / 2 and first >= 2 * second)


def _limit_target(own: Sequence[Flow], flows: Sequence[Flow]) -> Limit | None:
    """Return the user or prefix to limit.

    A user limit is preferred, because the client cannot evade it by switching to other keys.
    """
    user = own[0].user
    address = own[0].address
    prefix = _main_prefix(own)
    by_prefix = Limit(prefix=prefix) if prefix else None
    if not user or "\0" in user or user.endswith("\n"):
        return by_prefix
    by_user = Limit(user)
    if by_prefix is None:
        return by_user
    further = [each for each in own if not _covers(by_prefix, each)]
    others = [each for each in flows if (each.user, each.address) != (user, address)]
    hit_by_user = [each for each in others if _covers(by_user, each)]
    if len({each.prefix for each in further if each.prefix}) > _FURTHER_PREFIXES_MAX:
        hit_by_user += further
    hit_by_prefix = [each for each in others if _covers(by_prefix, each)]
    return by_user if _load(hit_by_user) <= _load(hit_by_prefix) else by_prefix


def _covers(place: Limit, flow: Flow) -> bool:
    return flow.user == place.user if place.user else flow.prefix.startswith(place.prefix)


def _load(flows: Sequence[Flow]) -> float:
    return sum(load_of(each.usage) for each in flows)


def _is_heavy(own: Sequence[Flow], flows: Sequence[Flow], seconds: int) -> bool:
    """Return whether a client is generating unusually high load.

    The client must be busy, and must account for either half of the total load or several times the median load of the
    other clients.
    """
    mine = set(own)
    others = sum_by_key(
        ((each.user, each.address, each.prefix), each.usage) for each in flows if each not in mine
    )
    loads = sorted(map(load_of, others.values()))
    load, usual = _load(own), loads[len(loads) // 2] if loads else 0.0
    is_ahead = load >= _OUTLIER_FACTOR * usual or load >= _load(flows) / 2
    return load >= _HEAVY_LOAD * seconds and is_ahead


def _suggested_limits(
    place: Limit, own: set[Flow], gateways: Sequence[GatewayTraffic], seconds: int
) -> dict[str, _Cut]:
    """Return a limit for each kind of load that matters for this client."""
    usages = []
    for gateway in gateways:
        covered = [each for each in gateway.flows if _covers(place, each)]
        mine = total_of(each for each in covered if each in own)
        usages.append((mine, total_of(each for each in covered if each not in own)))
    usage = total_of(own)
    cuts = {"requests": _cut([(x.calls / seconds, y.calls / seconds) for x, y in usages])}
    is_mostly_bytes = 2 * load_of(Usage(received_bytes=usage.received_bytes)) >= load_of(usage)
    is_large = is_mostly_bytes or usage.received_bytes >= _WRITE_RATE_MIN * seconds
    if is_large and usage.reads < usage.calls:
        rates = [(x.received_bytes / seconds, y.received_bytes / seconds) for x, y in usages]
        cuts["write_rate"] = _cut(rates, unit=1024)
    if usage.watchers >= _WATCHERS_MIN:
        cuts["watches"] = _cut([(x.watchers, y.watchers) for x, y in usages])
    return cuts


def _cut(amounts: Sequence[tuple[float, float]], unit: int = 1) -> _Cut:
    """Choose a limit from the amounts of the heavy client and of the others at each gateway.

    Each gateway enforces the limit separately, so the busiest one decides. The client also gets what the others leave.
    """
    wanted = max(_HEAVY_LOAD_FACTOR * mine + _HEADROOM_FACTOR * others for mine, others in amounts)
    limit = _round_up(wanted / unit) * unit if wanted >= unit else _round_up(wanted)
    before = sum(mine for mine, _ in amounts)
    after = sum(min(mine, limit - others) for mine, others in amounts)
    return _Cut(limit, after / before if before else 1.0)


def _round_up(number: float) -> int:
    """Round up to two significant digits, and return an integer of at least 1."""
    whole = max(1, math.ceil(number))
    unit: int = 10 ** max(0, len(str(whole)) - 2)
    return -(-whole // unit) * unit


def _sentences(place: Limit, own: Sequence[Flow], flows: Sequence[Flow], seconds: int) -> str:
    """Describe the heaviest client, and the other clients that the limit would affect."""
    return (
        f"The highest load{_below(place.prefix)} comes from {_describe_client(own[0])}: "
        f"{_share(own, flows)} of the total, with "
        f"{_rates(total_of(own), seconds)}.{_side_effect(place, own, flows)}"
    )


def _side_effect(place: Limit, own: Sequence[Flow], flows: Sequence[Flow]) -> str:
    mine = set(own)
    if not any(_covers(place, each) and each not in mine for each in flows):
        return ""
    return (
        f" Other clients share this {'prefix' if place.prefix else 'user'}, so their requests may also be "
        "rejected. To avoid that, give this client its own user, or stop it on its host."
    )


def _describe_client(flow: Flow) -> str:
    return f"user {printable(flow.user)} at {_address(flow)}" if flow.user else _address(flow)


def _below(prefix: bytes) -> str:
    return f" below {format_prefix(prefix)}" if prefix else ""


def _rates(usage: Usage, seconds: int) -> str:
    kind = "reads" if usage.reads == usage.calls else "calls"
    watchers = f" and {usage.watchers:,.0f} watchers" if usage.watchers >= _WATCHERS_MIN else ""
    return f"{_per_second(usage.calls, seconds)} {kind} per second{watchers}"


def _per_second(count: float, seconds: int) -> str:
    rate = count / seconds
    return f"{rate:,.{(rate < 10) + (0 < rate < 0.1)}f}"


def _address(flow: Flow) -> str:
    if flow.address is None:
        return "many addresses"
    return printable(flow.address) or "an unknown address"


def format_prefix(prefix: bytes) -> str:
    """Format a prefix for display on a single line, escaping any ambiguous characters."""
    return printable(prefix.replace(b"\\", b"\\\\").decode("utf-8", "backslashreplace"))


def _command(limit: Limit) -> str:
    numbers = {name: getattr(limit, name) for name in _FLAGS}
    flags = " ".join(f"--{_FLAGS[name]} {_flag_value(name, n)}" for name, n in numbers.items() if n)
    kind, name = ("user", limit.user.encode()) if limit.user else ("prefix", limit.prefix)
    if name.startswith(b"-"):
        return f"zetcdctl limit set {flags} -- {kind} {shell_quote(name)}"
    return f"zetcdctl limit set {kind} {shell_quote(name)} {flags}"


def _flag_value(name: str, number: int) -> str:
    is_size = name in ("write_rate", "stored_bytes", "response_bytes")
    return f"{number // 1024}KiB" if is_size and not number % 1024 else str(number)
