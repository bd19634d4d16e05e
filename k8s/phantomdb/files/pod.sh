#!/bin/sh
# The beginning of each script that runs on a node's volume.
set -eu

status() { timeout 10 phantomdb "$1" status --host "$peer" --join-token-file "$TOKEN_FILE"; }
has_data() { [ -e "$DATA_DIR/NODE" ] || [ -e "$DATA_DIR/STORE" ]; }
# Only the first pod ever bootstraps a cluster.
is_first_pod() { [ "${POD_NAME##*-}" = 0 ]; }
# Whether the release has ever had a database. rollout.sh records that in a Secret, which outlives the volumes.
is_initialized() { [ -e "$INITIALIZED_FILE" ]; }

# Sets peer to a running member that accepts this pod's join token. During a change of the token only some do.
find_member() {
    for peer in $(echo "$PEERS" | tr , ' '); do
        if status node >/dev/null; then return 0; fi
    done
    return 1
}

# As process 1 of its container the shell would ignore the signal.
trap 'exit 143' TERM
