"""Makes OpenSSL verify certificates the way Go does, using functions that Python's `ssl` does not expose.

If OpenSSL is statically linked into the interpreter, its functions cannot be called directly, and its stricter default
rules apply. Only the given context changes, because the client runs in other people's programs.
"""

from __future__ import annotations

import _ssl
import ctypes
import mmap
import ssl
import sys
from ctypes import POINTER, c_char_p, c_int, c_long, c_size_t, c_uint32, c_void_p
from functools import cache
from typing import Final

#: The flags returned by `key_usages`. They correspond to XKU_SSL_SERVER, XKU_SSL_CLIENT and XKU_ANYEKU.
SERVER_USAGE: Final = 0x1
CLIENT_USAGE: Final = 0x2
ANY_USAGE: Final = 0x100

#: X509_PURPOSE_ANY.
_ANY_PURPOSE: Final = 7
_CheckIssued: Final = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, c_void_p)
#: The return type and argument types of each function.
_FUNCTIONS: Final = {
    "SSL_CTX_set_purpose": (c_int, (c_void_p, c_int)),
    "d2i_X509": (c_void_p, (c_void_p, POINTER(c_char_p), c_long)),
    "X509_free": (None, (c_void_p,)),
    "X509_get_extended_key_usage": (c_uint32, (c_void_p,)),
    "X509_check_issued": (c_int, (c_void_p, c_void_p)),
    "X509_get0_pubkey": (c_void_p, (c_void_p,)),
    "X509_verify": (c_int, (c_void_p, c_void_p)),
    "ERR_set_mark": (c_int, ()),
    "ERR_pop_to_mark": (c_int, ()),
    "ERR_clear_error": (None, ()),
    "SSL_CTX_get_cert_store": (c_void_p, (c_void_p,)),
    "X509_STORE_set_check_issued": (None, (c_void_p, _CheckIssued)),
    "SSL_CTX_get_options": (c_uint32, (c_void_p,)),
    "msync": (c_int, (c_void_p, c_size_t, c_int)),
}
#: An SSL_CTX is larger than this, and keeps its options within these first bytes.
_CONTEXT_BYTES: Final = 512
_MS_ASYNC: Final = 1


@cache
def _library() -> ctypes.CDLL | None:
    try:
        library = ctypes.CDLL(_ssl.__file__)
        for name, (result, arguments) in _FUNCTIONS.items():
            function = getattr(library, name)
            function.restype = result
            function.argtypes = arguments
    except AttributeError, OSError:
        return None
    return library


def allow_any_usage(context: ssl.SSLContext) -> bool:
    """Disable OpenSSL's extended key usage check for one context, and return whether that succeeded.

    OpenSSL's check rejects ``anyExtendedKeyUsage``, whereas Go accepts it.
    """
    library, handle = _library(), _handle_of(context)
    return bool(library and handle and library.SSL_CTX_set_purpose(handle, _ANY_PURPOSE))


def key_usages(der: bytes) -> int:
    """Return a certificate's extended key usages as a bit mask.

    If the certificate lists no usages, all bits are set. If the certificate is invalid, the result is 0.
    """
    library = _library()
    if library is None:
        # OpenSSL's own key usage check could not be disabled, so it has already run during the handshake.
        return ANY_USAGE
    certificate = library.d2i_X509(None, ctypes.byref(c_char_p(der)), len(der))
    usages: int = library.X509_get_extended_key_usage(certificate) if certificate else 0
    library.X509_free(certificate)
    library.ERR_clear_error()
    return usages


def choose_issuers_by_signature(context: ssl.SSLContext) -> None:
    """Make a context try every CA with a matching name when it looks for a certificate's issuer.

    By default, OpenSSL tries only one of them unless their key identifiers differ.
    """
    library, handle = _library(), _handle_of(context)
    if library and handle:
        library.X509_STORE_set_check_issued(library.SSL_CTX_get_cert_store(handle), _check_issued())


def _handle_of(context: ssl.SSLContext) -> int:
    """Return the address of a context's SSL_CTX, or 0 if it is unknown."""
    if _library() is None or sys.implementation.name != "cpython":
        return 0
    # CPython keeps the SSL_CTX pointer in the object's first field, but does not promise to.
    handle = c_size_t.from_address(id(context) + object.__basicsize__).value
    return handle if is_handle_of(context, handle) else 0


def is_handle_of(context: ssl.SSLContext, address: int) -> bool:
    """Return whether ``address`` is in mapped memory and holds an SSL_CTX with the options of ``context``."""
    library, offset = _library(), address % mmap.PAGESIZE
    if library is None or library.msync(address - offset, offset + _CONTEXT_BYTES, _MS_ASYNC):
        return False
    return bool(library.SSL_CTX_get_options(address) == c_uint32(context.options).value)


def _is_issuer(_context: int, certificate: int, issuer: int) -> bool:
    """Return whether a candidate CA issued a certificate. OpenSSL still verifies the complete chain later."""
    library = _library()
    assert library is not None
    library.ERR_set_mark()
    key = library.X509_get0_pubkey(issuer)
    is_issuer = (
        key is not None
        and library.X509_check_issued(issuer, certificate) == 0
        and library.X509_verify(certificate, key) == 1
    )
    library.ERR_pop_to_mark()
    return bool(is_issuer)


@cache
def _check_issued() -> object:
    """Return the callback, which must outlive every context. It needs executable memory, so it is made on demand."""
    return _CheckIssued(_is_issuer)
