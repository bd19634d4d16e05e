#!/usr/bin/env python3
"""The screens of psql's backslash commands, compared with PostgreSQL 15's.

    screens.py URL             compares the server at URL with the recorded screens
    screens.py URL --record    records them: URL is a PostgreSQL 15 made by `initdb --locale=C`

Each command of screens.txt runs over the objects of screens.sql in a database of its own. A difference that
stands in screens.accepted with its reason is counted; any other fails. `-v` shows all of both.
"""
import difflib
import os
import re
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
DATABASE = "psql_screens"
ENV = dict(os.environ, LC_ALL="C", PSQL_PAGER="", PGTZ="UTC", COLUMNS="200")


def path(name):
    return os.path.join(HERE, name)


def psql(url, *args, database=None):
    """What psql prints, errors included."""
    if database:
        url = re.sub(r"/[^/?]*(\?|$)", rf"/{database}\1", url, count=1) if "://" in url else url
    command = ["psql", "-X", "-q", url, *args]
    done = subprocess.run(command, env=ENV, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
    return done.stdout


def split(url):
    """The URL without its path, and the path's query."""
    head, _, tail = url.partition("://")
    host, _, rest = tail.partition("/")
    return f"{head}://{host}", rest


def make(base):
    """The database with the objects; gives the errors."""
    psql(f"{base}/postgres", "-c", f"drop database if exists {DATABASE}")
    for role in ("screens_clerk", "screens_reader"):
        psql(f"{base}/postgres", "-c", f"drop role if exists {role}")
    output = psql(f"{base}/postgres", "-c", f"create database {DATABASE}")
    return output + psql(f"{base}/{DATABASE}", "-v", "VERBOSITY=terse", "-f", path("screens.sql"))


def screens(base):
    """Command -> screen."""
    with open(path("screens.txt")) as file:
        commands = [line.rstrip("\n") for line in file if line.strip()]
    return {command: plain(psql(f"{base}/{DATABASE}", "-c", command)) for command in commands}


def plain(screen):
    """Without what differs between two runs of one server: sizes, ports, blanks at line ends."""
    screen, sizes = re.subn(r"\b\d+ (bytes|kB|MB|GB)\b", "SIZE", screen)
    if sizes:
        # The column is as wide as its longest size.
        screen = re.sub(r"-{2,}", "--", re.sub(r" {2,}", " ", screen))
    screen = re.sub(r'at port "\d+"|on host "[^"]*"|address "[^"]*"', "PLACE", screen)
    return "\n".join(line.rstrip() for line in screen.splitlines()) + "\n"


def read_recorded():
    recorded, command = {}, None
    with open(path("screens.expected")) as file:
        for line in file:
            if line.startswith(">>> "):
                command = line[4:].rstrip("\n")
                recorded[command] = ""
            else:
                recorded[command] += line
    return recorded


def read_accepted():
    """Command -> reason; a paragraph each, the command first."""
    accepted = {}
    with open(path("screens.accepted")) as file:
        for paragraph in re.split(r"\n\s*\n", file.read()):
            lines = [line for line in paragraph.splitlines() if not line.startswith("#")]
            if lines:
                accepted[lines[0]] = " ".join(lines[1:])
    return accepted


def main():
    base, _ = split(sys.argv[1])
    errors = make(base)
    found = screens(base)
    if "--record" in sys.argv:
        if errors.strip():
            sys.exit(errors)
        with open(path("screens.expected"), "w") as file:
            for command, screen in found.items():
                file.write(f">>> {command}\n{screen}")
        print(f"{len(found)} screens recorded")
        return
    recorded, accepted = read_recorded(), read_accepted()
    if errors.strip():
        print(f"screens.sql: {errors.strip()}")
    wrong, known = 0, 0
    for command, wanted in recorded.items():
        if found.get(command) == wanted:
            if command in accepted:
                print(f"{command}: the same now; take it out of screens.accepted")
                wrong += 1
            continue
        if command in accepted:
            known += 1
            continue
        wrong += 1
        ours = found.get(command, "").splitlines()
        lines = difflib.unified_diff(wanted.splitlines(), ours, "PostgreSQL 15", "ours", lineterm="", n=0)
        lines = list(lines)[2:]
        print(f"{command}: {len(lines)} lines differ")
        for line in lines if "-v" in sys.argv else lines[:6]:
            print(f"    {line[:220]}")
    same = len(recorded) - wrong - known
    print(f"{same} of {len(recorded)} screens are PostgreSQL 15's, {known} differ as accepted, {wrong} differ")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
