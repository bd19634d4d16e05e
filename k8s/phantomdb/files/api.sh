#!/bin/sh
# The beginning of each script that calls Kubernetes. $API is its URL, $ACCOUNT the directory with the service account's files.
set -eu

fail() {
    echo "$1" >&2
    exit 1
}

# The token goes through standard input, since arguments show in the list of processes.
call() {
    case $1 in *\?*) url="$API/$1&pretty=false" ;; *) url="$API/$1?pretty=false" ;; esac
    shift
    printf 'Authorization: Bearer %s\n' "$(cat "$ACCOUNT/token")" |
        curl --silent --show-error --noproxy '*' --max-time 30 --cacert "$ACCOUNT/ca.crt" --header @- "$@" "$url"
}

request() { call "$@" --fail; }
status_code() { call "$@" --output /dev/null --write-out '%{http_code}'; }

# send METHOD PATH TYPE BODY prints only the reason for a failure.
send() {
    response=$(call "$2" --request "$1" --header "Content-Type: application/$3" --data-binary "$4" --fail-with-body) && return
    printf '%s\n' "$response" | sed 's/","reason":.*//; s/.*"message":"//; s/\\"/"/g' >&2
    return 1
}

# The first value of the name $2 in the JSON $1. The image has no JSON parser.
field() { printf %s "$1" | grep -o "\"$2\":[^,}]*" | head -n 1 | cut -d : -f 2 | tr -d '"'; }
matches() { printf %s "$1" | grep -q "$2"; }

# As process 1 of its container the shell would ignore the signal.
trap 'exit 143' TERM
