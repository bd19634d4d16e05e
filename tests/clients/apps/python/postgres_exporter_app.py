"""Prometheus' postgres_exporter scrapes its default metrics without an error."""

import os
import re
import shutil
import socket
import subprocess
import time
from http.client import HTTPConnection
from pathlib import Path

import psycopg
from support import DATABASE, equal, run, url

PACKAGE = "prometheus-postgres-exporter"


def program() -> str:
    """Returns an installed exporter, or unpacks Debian's. Installing that package would start a service."""
    if installed := shutil.which("postgres_exporter") or shutil.which(PACKAGE):
        return installed
    run("apt-get", "download", PACKAGE)
    run("dpkg", "--extract", *Path().glob("*.deb"), "exporter")
    return f"exporter/usr/bin/{PACKAGE}"


def scrape(exporter: subprocess.Popen, port: int) -> str:
    while exporter.poll() is None:
        try:
            client = HTTPConnection("127.0.0.1", port, timeout=60)
            client.request("GET", "/metrics")
            return client.getresponse().read().decode()
        except ConnectionRefusedError:
            time.sleep(0.1)
    raise AssertionError("the exporter has stopped")


def value(metrics: str, pattern: str) -> float:
    found = re.search(rf"^{pattern}.* (\S+)$", metrics, re.MULTILINE)
    assert found, f"no metric {pattern}"
    return float(found[1])


path = program()
with socket.create_server(("127.0.0.1", 0)) as free:
    port = free.getsockname()[1]
environment = {"PGSSLMODE": "disable", **os.environ, "DATA_SOURCE_NAME": url("postgresql")}
# Version 0.11 reads columns of pg_stat_bgwriter that PostgreSQL 17 has removed.
environment["PGOPTIONS"] = "-c phantom.postgres_version=15"
with psycopg.connect() as writer:
    writer.execute("CREATE TABLE note (id int)")
    writer.commit()
    writer.execute("INSERT INTO note VALUES (1)")
    command = [path, f"--web.listen-address=127.0.0.1:{port}"]
    exporter = subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True)
    try:
        metrics = scrape(exporter, port)
    finally:
        exporter.terminate()
        log = exporter.communicate()[1]
        print(log)
assert "level=error" not in log.lower()
equal(value(metrics, "pg_up"), 1)
equal(value(metrics, "pg_exporter_last_scrape_error"), 0)
ours = f'.*datname="{DATABASE}"'
equal(value(metrics, f'pg_locks_count{ours}.*mode="rowexclusivelock"'), 1)
equal(value(metrics, f'pg_stat_activity_count{ours}.*state="idle in transaction"'), 1)
assert value(metrics, f"pg_database_size_bytes{ours}") > 0
assert value(metrics, "pg_settings_max_connections") > 0
