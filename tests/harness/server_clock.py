"""The CPU time of the server at the other end of a connection, on Linux."""
import contextlib
import glob
import os
import sys
import time
from pathlib import Path


def peer_process(socket: int) -> int:
    """The process that holds the other end of a local TCP connection."""
    sockets = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    ends = [(row[2], row[1]) for row in sockets if row[9] == str(os.fstat(socket).st_ino)]
    names = [f"socket:[{row[9]}]" for row in sockets if (row[1], row[2]) in ends]
    for file in glob.glob("/proc/[0-9]*/fd/*"):
        # Any other file of the server may close meanwhile.
        with contextlib.suppress(OSError):
            if os.readlink(file) in names:
                return int(Path(file).parts[2])
    sys.exit("cannot find a server's process: connect over TCP on this machine, as the server's user or root")


def server_clock(socket: int) -> int:
    """The clock that `clock_getcpuclockid` names."""
    return ~peer_process(socket) << 3 | 2


def cpu_ms(clock: int) -> float:
    # Linux updates the clock of another process when that process sleeps.
    time.sleep(0.002)
    return time.clock_gettime(clock) * 1000
