"""A TCP proxy for connections without TLS that cuts one of them at its COMMIT, or at another statement."""

import contextlib
import enum
import re
import socket
import threading

# The end of a query string.
COMMIT = re.compile(rb"COMMIT;?\0", re.IGNORECASE)
# A Query message, or an Execute message for the unnamed portal.
STATEMENT = re.compile(rb"\AQ|E\0\0\0\t\0")


class Cut(enum.Enum):
    BEFORE = "the server never gets COMMIT"
    AFTER = "the client never gets the response"
    HOLD = "the client is disconnected, and the server gets COMMIT after `release`"


def disconnect(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Proxy:
    def __init__(self, port: int) -> None:
        self._target = ("127.0.0.1", port)
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets = [self._listener]
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.next_cut: Cut | None = None
        """Applies to the next COMMIT, which resets it."""
        self.trigger = COMMIT
        """What counts as COMMIT."""
        self._skip = 0
        self.is_down_after_cut = False
        """Whether new connections fail from the cut until `release`."""
        self.release = threading.Event()
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self, cut: Cut, trigger: re.Pattern[bytes], skip: int = 0) -> None:
        """Lets `skip` matches pass first."""
        self.trigger, self._skip, self.next_cut = trigger, skip, cut

    def close(self) -> None:
        self.release.set()
        disconnect(*self._sockets)
        for each in self._sockets:
            each.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, server = self._listener.accept()[0], socket.create_connection(self._target)
                self._sockets += [client, server]
                for each in client, server:
                    each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if self.is_down_after_cut and self.next_cut is None and not self.release.is_set():
                    disconnect(client, server)
                muted = threading.Event()
                for direction in (self._requests, self._responses):
                    threading.Thread(target=direction, args=(client, server, muted), daemon=True).start()

    def _is_due(self, data: bytes) -> bool:
        if not self.trigger.search(data):
            return False
        self._skip -= 1
        return self._skip < 0

    def _requests(self, client: socket.socket, server: socket.socket, muted: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while data := client.recv(1 << 16):
                if self.next_cut is None or not self._is_due(data):
                    server.sendall(data)
                    continue
                cut, self.next_cut = self.next_cut, None
                if cut is Cut.BEFORE:
                    break
                muted.set()
                if cut is Cut.HOLD:
                    disconnect(client)
                    self.release.wait()
                server.sendall(data)
                return
        disconnect(client, server)

    def _responses(self, client: socket.socket, server: socket.socket, muted: threading.Event) -> None:
        with contextlib.suppress(OSError):
            while (data := server.recv(1 << 16)) and not muted.is_set():
                client.sendall(data)
        disconnect(client, server)
