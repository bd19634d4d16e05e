"""What the applications share. libpq takes what a URL omits, such as the password, from the environment."""

import os
import subprocess

HOST, PORT, USER, DATABASE = (os.environ[name] for name in ("PGHOST", "PGPORT", "PGUSER", "PGDATABASE"))


def url(scheme):
    return f"{scheme}://{USER}@{HOST}:{PORT}/{DATABASE}"


def run(*command):
    """Returns what a command prints, and fails with that output if the command fails."""
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == 0, f"{command}\n{result.stdout}"
    return result.stdout


def equal(actual, expected):
    assert actual == expected, f"{actual!r} instead of {expected!r}"
