"""The WSGI application under gevent, which interrupts a request at about the time that its browser leaves."""

from gevent import Timeout, monkey

monkey.patch_all()

from tests.frameworks import wsgi_shop  # noqa: E402 - gevent must patch first


def application(environ, start_response):
    return list(
        wsgi_shop.application(environ, start_response, lambda seconds: Timeout(seconds, False))
    )
