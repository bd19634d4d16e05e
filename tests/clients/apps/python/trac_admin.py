"""Trac's command `trac-admin`. Import this module before Trac."""

import sqlite3
import sys

from support import run

# Trac 1.6 reads this on import, whatever its database, and Python 3.14 removed it. It goes when a release of Trac stops that.
sqlite3.version_info = (2, 6, 0)


def trac_admin(*arguments):
    return run(sys.executable, __file__, *arguments)


if __name__ == "__main__":
    from trac.admin import console

    sys.exit(console.run())
