#!/bin/sh
# The beginning of each script that calls Kubernetes. $API is its URL, $ACCOUNT the directory with the service account's files.
set -eu

# The token goes through standard input, since arguments show in the list of processes.
request() {
    path=$1
    shift
    printf 'Authorization: Bearer %s\n' "$(cat "$ACCOUNT/token")" |
        curl --silent --show-error --fail --max-time 30 --cacert "$ACCOUNT/ca.crt" --header @- \
            --header 'Content-Type: application/json' "$@" "$API/$path?pretty=false"
}

# The first value of the name $2 in the JSON $1. The image has no JSON parser.
field() { printf %s "$1" | grep -o "\"$2\":[^,}]*" | head -n 1 | cut -d : -f 2 | tr -d '"'; }
matches() { printf %s "$1" | grep -q "$2"; }

# As process 1 of its container the shell would ignore the signal.
trap 'exit 143' TERM
