#!/bin/sh
# Becomes `phantomdb "$@"`, unless the node in $DATA_DIR has been removed from its cluster. Such a node would exit after every
# start, so the container idles instead. It never empties the directory: the pod would join again during a scale-down.
set -eu

identity() { sed -n "s/^  \"$1\": \([0-9]*\),\$/\1/p" "$DATA_DIR/NODE"; }
status() { timeout 10 phantomdb "$1" status --host "$peer" --join-token-file "$TOKEN_FILE" 2>/dev/null; }

is_removed() {
    [ -e "$DATA_DIR/NODE" ] || return 1
    for peer in $(echo "$PEERS" | tr , ' '); do
        # The same id means another node in another cluster.
        status cluster | grep -q "^cluster  *$(printf %016x "$(identity cluster)")\$" || continue
        status node | awk -v id="$(identity id)" '$1 == id && $5 == "removed" { found = 1 } END { exit !found }'
        return
    done
    return 1
}

# $POD_DIR lasts as long as the pod. Only a restarted container asks, so that silent peers do not delay a new pod.
if [ -e "$POD_DIR/started" ] && is_removed; then
    sleep infinity &
    # As process 1 of its container the shell would ignore the signal.
    trap 'kill $!; exit 0' TERM
    # The probes look for the file, and scale.sh for the message.
    touch "$POD_DIR/removed"
    echo "this pod idles because its node is removed; helm upgrade deletes or replaces it"
    wait
fi
rm -f "$POD_DIR/removed"
# The machine's disk may be full.
touch "$POD_DIR/started" || true

if [ -n "${LOCALITY_FILE:-}" ]; then
    PHANTOMDB_LOCALITY=${PHANTOMDB_LOCALITY:-$(cat "$LOCALITY_FILE")}
    export PHANTOMDB_LOCALITY
fi
exec phantomdb "$@"
