# Replaces the outdated pods of the StatefulSet $STATEFULSET, each only while all others are available, and ends when all are.
# It keeps no state, so it can be interrupted and run again. Follows api.sh.

report() {
    [ "$1" = "${reported:-}" ] || echo "$1"
    reported=$1
}

# Sets replicas, revision and available. Fails until the controller has seen the upgrade and the number of pods is right.
read_statefulset() {
    if ! object=$(request "$statefulset"); then
        # Helm does not delete a hook that is still running, but it deletes its service account.
        [ "$(status_code "$statefulset")" != 401 ] || fail "the release is uninstalled"
        return 1
    fi
    status=${object##*'"status":{'}
    replicas=$(field "${object#*'"spec":{'}" replicas)
    revision=$(field "$status" updateRevision)
    available=$(field "$status" availableReplicas)
    [ "$(field "$status" observedGeneration)" = "$(field "$object" generation)" ] &&
        [ "$(field "$status" replicas)" = "$replicas" ]
}

# From then on no pod creates an empty database (start.sh). Helm does not own the Secret, so no rollback removes it.
record_initialized() {
    [ -z "${is_recorded:-}" ] || return 0
    send PATCH "api/v1/namespaces/$NAMESPACE/secrets/$STATEFULSET-initialized?fieldManager=phantomdb&force=true" apply-patch+yaml "
apiVersion: v1
kind: Secret
metadata: {name: $STATEFULSET-initialized, labels: $LABELS}
stringData: {initialized: 'true'}" && is_recorded=yes
}

# Sets unready, a list of pods, and outdated, a list of NAME:RESOURCE-VERSION:STATE. The StatefulSet's status may be older.
read_pods() {
    unready=
    outdated=
    for ordinal in $(seq $((replicas - 1)) -1 0); do
        name=$STATEFULSET-$ordinal
        pod=$(request "$pods/$name") || return 1
        if matches "$pod" '"deletionTimestamp":'; then
            report "waiting for $name to terminate"
            return 1
        fi
        if matches "$pod" '"type":"Ready"[^}]*"status":"True"'; then
            record_initialized || return 1
        else
            unready="$unready $name"
        fi
        if matches "$pod" '"name":"phantomdb","state":{"running"'; then state=running; else state=stopped; fi
        [ "$(field "$pod" controller-revision-hash)" = "$revision" ] ||
            outdated="$outdated $name:$(field "$pod" resourceVersion):$state"
    done
}

# Replaces the pod of the entry $1 in outdated, if that is safe now.
replace() {
    name=${1%%:*}
    options="{\"preconditions\":{\"resourceVersion\":\"$(echo "$1" | cut -d : -f 2)\"}}"
    # A server that does not run has no vote to lose, and the upgrade may be its fix.
    if [ "${1##*:}" = stopped ]; then
        send DELETE "$pods/$name" json "$options" && report "deleted $name, which was not running"
        return
    fi
    case $unready in
    "") [ "$available" = "$replicas" ] || return 1 ;;
    " $name") [ "$available" = $((replicas - 1)) ] || return 1 ;;
    *) return 1 ;;
    esac
    # An eviction obeys the PodDisruptionBudget, so it cannot coincide with one by `kubectl drain`.
    eviction="{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"$name\"},\"deleteOptions\":$options}"
    send POST "$pods/$name/eviction" json "$eviction" && report "evicted $name"
}

# Replaces one pod at most. Succeeds when all are up to date and available.
step() {
    read_statefulset && read_pods || return 1
    for entry in $outdated; do
        if replace "$entry"; then return 1; fi
    done
    report "$available of $replicas pods are available, $(echo "$outdated" | wc -w) outdated${unready:+; not ready:$unready}"
    [ -z "$outdated$unready" ] && [ "$available" = "$replicas" ]
}

statefulset=apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFULSET
pods=api/v1/namespaces/$NAMESPACE/pods
until step; do sleep 2; done
