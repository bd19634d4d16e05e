# Replaces the outdated pods of the StatefulSet $STATEFULSET, each only while all others are available. It keeps no state, so it
# can be interrupted and run again. Follows api.sh.

report() {
    [ "$1" = "${reported:-}" ] || echo "$1"
    reported=$1
}

# Sets replicas, revision and available. Fails until the controller has seen the upgrade and the number of pods is right.
read_statefulset() {
    object=$(request "apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFULSET") || return 1
    status=${object##*'"status":{'}
    replicas=$(field "${object#*'"spec":{'}" replicas)
    revision=$(field "$status" updateRevision)
    available=$(field "$status" availableReplicas)
    [ "$(field "$status" observedGeneration)" = "$(field "$object" generation)" ] &&
        [ "$(field "$status" replicas)" = "$replicas" ]
}

# Replaces the outdated pod $1, whose JSON is $2, if that is safe now.
replace() {
    options="{\"preconditions\":{\"resourceVersion\":\"$(field "$2" resourceVersion)\"}}"
    # A server that does not run has no vote to lose, and the upgrade may be its fix.
    if ! matches "$2" '"name":"phantomdb","state":{"running"'; then
        request "$pods/$1" --request DELETE --data "$options" >/dev/null && report "deleted $1, which was not running"
        return
    fi
    others=$available
    if matches "$2" '"type":"Ready"[^}]*"status":"True"'; then others=$((available - 1)); fi
    [ "$others" -ge $((replicas - 1)) ] || return 1
    # An eviction obeys the PodDisruptionBudget, so it cannot coincide with one by `kubectl drain`.
    eviction="{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$1\"},\"deleteOptions\":$options}"
    request "$pods/$1/eviction" --data "$eviction" >/dev/null && report "evicted $1"
}

# Replaces one pod at most. Succeeds when all are up to date and available.
step() {
    read_statefulset || return 1
    outdated=0
    for ordinal in $(seq $((replicas - 1)) -1 0); do
        pod=$(request "$pods/$STATEFULSET-$ordinal") || return 1
        if matches "$pod" '"deletionTimestamp":'; then
            report "waiting for $STATEFULSET-$ordinal to terminate"
            return 1
        fi
        [ "$(field "$pod" controller-revision-hash)" != "$revision" ] || continue
        outdated=$((outdated + 1))
        if replace "$STATEFULSET-$ordinal" "$pod"; then return 1; fi
    done
    report "$available of $replicas pods are available, $outdated outdated"
    [ "$outdated" = 0 ] && [ "$available" = "$replicas" ]
}

pods=api/v1/namespaces/$NAMESPACE/pods
until step; do sleep "${POLL_SECONDS:-2}"; done
