#!/bin/sh
# Fetches the tests of pgvector's Python client, and runs them against the server in PGHOST and PGPORT. Arguments go to pytest.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
address=${PGHOST:?}:${PGPORT:?}
python() { "$here/../../with-python.sh" --group pgvector python "$@"; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python -m pip download -q --disable-pip-version-check --no-deps --no-binary :all: --no-build-isolation "$(python -m pip freeze | grep ^pgvector==)"
tar -xf pgvector-*.tar.gz --strip-components 1
# The source archive lacks these two files.
touch tests/__init__.py
echo "import numpy" > tests/conftest.py
# pg8000 reads no environment variables, so the URLs get the address.
for client in psycopg psycopg2 asyncpg django sqlalchemy; do
    sed -i "s|localhost/|$address/|" "tests/test_$client.py"
    set -- "$@" "tests/test_$client.py"
done
psql -X -q -c 'CREATE DATABASE pgvector_python_test' -c '\c pgvector_python_test' -c 'CREATE EXTENSION vector'
export USER="$PGUSER"
python -m pytest -q "$@"
