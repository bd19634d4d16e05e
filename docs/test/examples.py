"""Runs code blocks in one shell, in a temporary directory, and compares their output with the page's.

| Fence         | Meaning                                                                     |
|---------------|-----------------------------------------------------------------------------|
| `sh`          | Runs in the scenario's shell; every command must succeed.                   |
| `LANG ARGS`   | Is saved to a file and passed to the function `run_LANG` of a setup script. |
| `LANG skip`   | Does not run.                                                               |
| `text output` | The output of the block before it; `…` matches any text within a line.      |

Only port numbers are changed, so that the test can run beside other servers.
"""

import contextlib
import os
import random
import re
import shlex
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

from pages import Block

# The manual's ports without their last digit, which may be a shell variable: 5432, 544$1.
PORT_PREFIX = re.compile(r"\b(543|544|743|808|809)(?=\d\b|\$)")
# Ports 2000 to 4999 are below those that the kernel and the other tests assign.
FREE_PREFIXES = range(200, 500)


def reserve_ports(cleanup: contextlib.ExitStack) -> str:
    """Returns the common prefix of ten free ports. The last one stays bound, which keeps concurrent runs away."""
    for prefix in random.sample(FREE_PREFIXES, len(FREE_PREFIXES)):
        with contextlib.suppress(OSError):
            cleanup.enter_context(socket.create_server(("127.0.0.1", prefix * 10 + 9)))
            for digit in range(9):
                socket.create_server(("127.0.0.1", prefix * 10 + digit)).close()
            return str(prefix)
    raise OSError("no ten consecutive ports are free")


def matches(expected: str, actual: str) -> bool:
    """Compares two outputs, ignoring whitespace at the ends of lines."""
    expected, actual = (re.sub(r" +\n", "\n", text).rstrip() for text in (expected, actual))
    return re.fullmatch(".*".join(map(re.escape, expected.split("…"))), actual) is not None


def command(block: Block, file: Path) -> str:
    """The shell line that runs a block saved in `file`."""
    language, *arguments = block.words
    runner = "source" if language == "sh" else f"run_{language}"
    return f"{shlex.join([runner, str(file), *arguments])} > {shlex.quote(f'{file}.out')} 2>&1"


def run_shell(script: str, directory: Path, env: dict[str, str], timeout: int) -> str | None:
    """Returns why the script failed, if it did. Kills the servers that it has started."""
    arguments = ["bash", "-euo", "pipefail", "-c", script]
    with subprocess.Popen(arguments, cwd=directory, env=env, stdin=subprocess.DEVNULL, start_new_session=True) as shell:
        try:
            return f"exit status {shell.returncode}" if shell.wait(timeout) else None
        except subprocess.TimeoutExpired:
            return f"still running after {timeout} s"
        except KeyboardInterrupt:
            # A terminal's Ctrl-C does not reach the scenario's process group, whose traps have to run.
            os.killpg(shell.pid, signal.SIGTERM)
            shell.wait(timeout)
            raise
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)


def run(blocks: list[Block], env: dict[str, str], timeout: int) -> list[str]:
    """Returns a message for the block that failed, or for each output that differs. `timeout` is in seconds."""
    with contextlib.ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="manual-", ignore_cleanup_errors=True)))
        prefixes = {prefix for block in blocks for prefix in PORT_PREFIX.findall(block.text)}
        ports = {prefix: reserve_ports(cleanup) for prefix in prefixes}
        texts = [PORT_PREFIX.sub(lambda found: ports[found[1]], block.text) for block in blocks]
        script = []
        for index, block in enumerate(blocks):
            if "output" not in block.words:
                (directory / str(index)).write_text(texts[index], encoding="utf-8")
                script.append(command(block, directory / str(index)))
        failure = run_shell("\n".join(script), directory, env, timeout)
        outputs = {int(file.stem): file.read_text(encoding="utf-8") for file in directory.glob("*.out")}
        if failure:
            logs = "".join(f"--- {log.name}\n{log.read_text(encoding='utf-8')[-1500:]}" for log in directory.glob("*.log"))
            return [f"{blocks[max(outputs)].location}: {failure}\n{outputs[max(outputs)]}{logs}"]
        return [
            f"{block.location}: the actual output is\n{outputs[index - 1]}"
            for index, block in enumerate(blocks)
            if "output" in block.words and not matches(texts[index], outputs[index - 1])
        ]
