"""Logs in through libpq 18, which gets its token from a hook in place of a device flow."""

import ctypes
import subprocess
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from pathlib import Path


class BearerRequest(ctypes.Structure):
    """`PGoauthBearerRequest`, up to the field that the hook sets."""

    _fields_ = [(name, ctypes.c_char_p) for name in ["openid_configuration", "scope", "on_async", "cleanup", "token"]]


def connect(library, options, token):
    libpq, scopes = ctypes.CDLL(library), [""]

    @ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, ctypes.c_void_p, ctypes.POINTER(BearerRequest))
    def hook(_kind, _connection, request):
        scopes.append(request.contents.scope.decode())
        request.contents.token = token
        return 1

    libpq.PQsetAuthDataHook(hook)
    libpq.PQconnectdb.restype, libpq.PQerrorMessage.restype = ctypes.c_void_p, ctypes.c_char_p
    connection = ctypes.c_void_p(libpq.PQconnectdb(options))
    error = libpq.PQerrorMessage(connection).decode() if libpq.PQstatus(connection) else ""
    libpq.PQfinish(connection)
    return scopes[-1], error


def log_in(programs, options, token):
    """Returns the scope that the server has asked for, and the error. A new process has no other OpenSSL loaded."""
    directory = Path(subprocess.check_output([programs / "pg_config", "--libdir"], text=True).strip())
    with ProcessPoolExecutor(1, get_context("spawn")) as pool:
        return pool.submit(connect, directory / "libpq.so.5", options.encode(), token.encode()).result()
