"""Access control for HTTP/1.1: allowed hosts, allowed origins, and the handling of client certificates.

    Host     A malicious web page can point its own host name at this address, and then make
             same-origin requests (DNS rebinding). With TLS, the certificate prevents this.
             Without TLS, only the hosts in ``host-whitelist`` are served (CVE-2018-1099).
    Origin   Browsers send the origin of the requesting page. Only origins in ``cors`` may read responses.
             A request can cause harm even if the page cannot read the response, so the JSON gateway rejects requests
             from other origins (CVE-2018-1098). etcd leaves this to the browser.
    Console  Only this member's pages may access console files and zetcd-specific calls, regardless of ``cors``.

Over HTTP, a caller is identified only by its token, never by its certificate (CVE-2018-16886). A call has access to the
request headers, but not to any other information about the connection.
"""

from __future__ import annotations

from typing import Final

from zetcd.common.name_lookup import is_address
from zetcd.gateway.transport.http.exchange import Request
from zetcd.gateway.transport.http.options import HttpOptions

CONSOLE_PATH: Final = "/console"
_OWN_CALLS: Final = "/v3/zetcd/"
_WILDCARD: Final = "*"
Headers = tuple[tuple[str, str], ...]


def host_of(request: Request) -> str:
    """Return the host from a request's Host header, without the port."""
    host = request.header("host")
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.partition(":")[0] if host.count(":") == 1 else host


def is_host_allowed(host: str, options: HttpOptions, *, is_secure: bool) -> bool:
    """Return whether requests for ``host`` are allowed."""
    allowed = options.host_whitelist
    return is_secure or not allowed or _WILDCARD in allowed or host in allowed


def is_origin_allowed(origin: str, options: HttpOptions) -> bool:
    """Return whether a web page from ``origin`` may make calls. Requests not made by a web page have no origin."""
    return not origin or _WILDCARD in options.cors or origin in options.cors


def is_own_page(request: Request, options: HttpOptions, *, is_secure: bool) -> bool:
    """Return whether a request comes from a web page that this member served.

    The origin of a request from this member's own page normally matches its Host header. Behind a proxy the two differ,
    so the browser's ``Sec-Fetch-Site`` header is used instead.
    """
    scheme = "https" if is_secure else "http"
    is_same = request.header("origin") == f"{scheme}://{request.header('host')}"
    return (is_same or request.header("sec-fetch-site") == "same-origin") and is_own_host(
        host_of(request), options, is_secure=is_secure
    )


def is_own_host(host: str, options: HttpOptions, *, is_secure: bool) -> bool:
    """Return whether a host name is known to belong to this member.

    Over TLS, every host name is trusted. An attacker can point a host name at this address, but cannot add that name to
    the certificate.
    """
    is_listed = host in options.own_hosts or (host in options.host_whitelist and host != _WILDCARD)
    return is_secure or is_listed or host == "localhost" or is_address(host)


def is_console_file(path: str) -> bool:
    """Return whether a path belongs to the web console."""
    return path == CONSOLE_PATH or path.startswith(f"{CONSOLE_PATH}/")


def may_call(request: Request, options: HttpOptions, *, is_secure: bool) -> bool:
    """Return whether the JSON gateway accepts calls from the request's origin, if it has one."""
    origin = request.header("origin")
    if request.path.startswith(_OWN_CALLS):
        # An origin listed in ``cors`` is allowed, because it may be a proxy for the console. The response has no
        # CORS headers, so other pages still cannot read it.
        is_allowed = not origin or (origin in options.cors and origin != _WILDCARD)
    else:
        is_allowed = is_origin_allowed(origin, options)
    return is_allowed or is_own_page(request, options, is_secure=is_secure)


def cors_headers_of(request: Request, options: HttpOptions) -> Headers:
    """Return the CORS headers for a request. Console files and console calls never get CORS headers."""
    if request.path.startswith(_OWN_CALLS) or is_console_file(request.path):
        return ()
    return cors_headers(request.header("origin"), options)


def cors_headers(origin: str, options: HttpOptions) -> Headers:
    """Return the CORS headers that let a page read the response."""
    if _WILDCARD in options.cors:
        origin = _WILDCARD
    elif not origin or origin not in options.cors:
        return ()
    return (
        ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE"),
        ("Access-Control-Allow-Origin", origin),
        ("Access-Control-Allow-Headers", "accept, content-type, authorization"),
    )


def refused_console(host: str) -> str:
    """Return the error message for a console request that uses an unknown host name."""
    return (
        f"zetcd does not serve the console for the host {host!r}.\n"
        f'Use an IP address or an advertised host name, or set host-whitelist = ["*", "{host}"].\n'
        "Other host names are rejected to prevent malicious web pages from reaching the console "
        "through DNS rebinding.\n"
    )


def refused_host(host: str) -> str:
    """Return the error message for a request whose host is not allowed."""
    return (
        f"zetcd does not serve requests for the host {host!r}.\n"
        "Add the host to host-whitelist, or use TLS. Unlisted host names are rejected to prevent "
        "malicious web pages from reaching this member through DNS rebinding.\n"
    )


def refused_origin(origin: str) -> str:
    """Return the error message for a call from a web page that is not allowed."""
    return (
        f"requests from origin {origin} are not allowed on this member; if you trust its pages, add it to the cors "
        'setting, as in cors = ["https://app.example"] or --cors=https://app.example'
    )
