#!/bin/sh
# `make long T=api-fuzz`: schemathesis against the HTTP API of the server that with-server has started. Arguments go to schemathesis.
set -eu
with_python=$(realpath "$(dirname "$0")/../with-python.sh")

api=http://127.0.0.1:$PHANTOMDB_HTTP_PORT/api/v1
description=$(realpath "$(dirname "$0")/../../server/src/http/api/openapi.json")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }

# Each run has a login and a session of its own: some operations end them.
fuzz() {
    token=$(curl -fsS --dump-header headers --json "{\"user\": \"$PGUSER\"}" "$api/login" | field token)
    cookie=$(sed -n 's/^set-cookie: \([^;]*\).*/\1/p' headers)
    session=$(curl -fsS -H "Cookie: $cookie" -H "X-PhantomDB-Token: $token" --json '{}' "$api/sessions" | field id)
    cat >schemathesis.toml <<EOF
[parameters]
"path.id" = "$session"

# A request that fits the schema can still name an unknown role or hold wrong SQL. 422 is for an integer written as 1.0.
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "400", "401", "403", "404", "409", "422"]
EOF
    "$with_python" --group api-fuzz schemathesis run "$description" --url "$api" --checks all --seed 1 --max-examples 200 \
        --auth "$PGUSER:" --header "Cookie: $cookie" --header "X-PhantomDB-Token: $token" --header "Content-Type: application/json" "$@"
}

fuzz --exclude-operation-id-regex '^(logOut|closeSession|openSession|logIn)$' "$@"
for operation in openSession closeSession logIn logOut; do
    fuzz --include-operation-id "$operation" "$@"
done
