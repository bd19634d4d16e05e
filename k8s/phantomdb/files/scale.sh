# Makes the cluster's members match the first $REPLICAS pods of the StatefulSet $STATEFULSET. Follows api.sh.
#
# It runs before and after Helm changes the StatefulSet. The first run decommissions the nodes that leave, the second finds their
# pods gone and deletes their volumes. It keeps no state, so it can be interrupted and run again, also with another $REPLICAS.
# A rollback runs it as an earlier revision rendered it, so everything but $REPLICAS is read from Kubernetes and the cluster.

MIN_NODES=3
statefulset=apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFULSET
pods=api/v1/namespaces/$NAMESPACE/pods
claims=api/v1/namespaces/$NAMESPACE/persistentvolumeclaims

fail() {
    echo "$1" >&2
    exit 1
}

# A request that prints only the HTTP status.
status_code() { request "$@" --no-fail --output /dev/null --write-out '%{http_code}'; }

delete() {
    case $(status_code "$1/$2" --request DELETE) in
    2??) echo "deleted $2" ;;
    404) ;;
    *) fail "cannot delete $2" ;;
    esac
}

# Sets current, the number of pods that the StatefulSet has now.
read_statefulset() {
    object=$(request "$statefulset")
    current=$(field "${object#*'"spec":{'}" replicas)
}

# Sets peer, a node that knows a leader, and members: a line "ORDINAL ID STATE" for each node that a pod has ever had, the
# highest ordinal first and then the newest node. A pod that has lost its volume has had several.
read_members() {
    for peer in $(echo "$PEERS" | tr , ' '); do
        table=$(phantomdb node status --host "$peer" --join-token-file "$TOKEN_FILE") || continue
        [ -n "$(echo "$table" | awk '$6 == "leader"')" ] || continue
        members=$(echo "$table" | sed -n "s/^\([0-9]*\)  *$STATEFULSET-\([0-9]*\)\.[^ ]*/\2 \1/p" |
            awk '{ print $1, $2, $5 }' | sort -k 1,1nr -k 2,2nr)
        [ -z "$members" ] || return 0
    done
    return 1
}

# "ORDINAL:ID" of each member that meets the awk condition $1.
members_where() {
    echo "$members" | awk -v replicas="$REPLICAS" '
        { ordinal = $1; state = $3; is_newest = !seen[ordinal]++; is_present = state != "removed" }
        '"$1"' { print ordinal ":" $2 }'
}

# Takes back what an interrupted scale-down has begun for pods that now stay.
recommission() {
    for member in $(members_where 'ordinal < replicas && is_newest && state == "decommissioning"'); do
        # This fails if the removal has ended meanwhile, and then replace_idle_pods takes over.
        phantomdb node recommission "${member#*:}" --host "$peer" --join-token-file "$TOKEN_FILE" || true
    done
}

decommission() {
    deadline=$(($(date +%s) + TIMEOUT_SECONDS))
    for member in $(members_where 'ordinal >= replicas && is_present'); do
        pod=$STATEFULSET-${member%:*}
        echo "decommissioning $pod, node ${member#*:}"
        left=$((deadline - $(date +%s)))
        # In the background, because the shell handles no signal while a command runs in the foreground.
        timeout "$((left > 0 ? left : 1))" \
            phantomdb node decommission "${member#*:}" --host "$peer" --join-token-file "$TOKEN_FILE" &
        trap 'kill $!; exit 143' TERM
        wait $! || fail "the node of $pod is not removed yet; all pods and volumes remain"
        trap 'exit 143' TERM
    done
}

# Pods whose nodes are all removed. Without such a record a volume is never deleted.
removed_ordinals() {
    echo "$members" | awk '$3 != "removed" { present[$1] } { all[$1] } END { for (n in all) if (!(n in present)) print n }' |
        sort -nr
}

delete_unused_volumes() {
    for ordinal in $(removed_ordinals); do
        [ "$ordinal" -lt "$current" ] || delete "$claims" "data-$STATEFULSET-$ordinal"
    done
}

# A pod that stays although its node is removed starts again with an empty volume.
replace_idle_pods() {
    for ordinal in $(removed_ordinals); do
        [ "$ordinal" -lt "$REPLICAS" ] && [ "$ordinal" -lt "$current" ] || continue
        pod=$STATEFULSET-$ordinal
        # Only the pod knows whether it still has the removed node's volume, or a new one with which it is about to join.
        log=$(request "$pods/$pod/log" --get --data 'container=phantomdb&tailLines=1' 2>/dev/null) || continue
        matches "$log" '^this pod idles because its node is removed' || continue
        # The claim first: it goes when its pod has gone, and until then Kubernetes starts no other pod with it.
        delete "$claims" "data-$pod"
        delete "$pods" "$pod"
    done
}

# Argo CD runs the hook before the installation too.
[ "$(status_code "$statefulset")" != 404 ] || exit 0
read_statefulset
if [ "$REPLICAS" -lt "$MIN_NODES" ] && [ "$current" -ge "$MIN_NODES" ]; then
    fail "a cluster of $current nodes cannot shrink to fewer than $MIN_NODES"
fi
if ! read_members; then
    [ "$current" -le "$REPLICAS" ] || fail "the cluster has no leader, so no node can be decommissioned"
    # The upgrade may be the repair.
    echo "the cluster has no leader; its members and volumes remain"
    exit 0
fi
# After kubectl scale the cluster has more members than pods.
if [ "$REPLICAS" -lt "$MIN_NODES" ] && [ "$(members_where 'is_newest && is_present' | wc -l)" -ge "$MIN_NODES" ]; then
    fail "a cluster cannot shrink to fewer than $MIN_NODES nodes"
fi

recommission
decommission
# Both may have changed while nodes were leaving. Without a leader the earlier list holds, since a removal is permanent.
earlier=$members
read_members || members=$earlier
read_statefulset
delete_unused_volumes
replace_idle_pods
