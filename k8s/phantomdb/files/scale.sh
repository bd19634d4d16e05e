# Makes the cluster's members match the first $REPLICAS pods of the StatefulSet $STATEFULSET. Follows api.sh and storage.sh.
#
# It runs before and after Helm changes the StatefulSet. The first run decommissions the nodes that leave, the second finds their
# pods gone and deletes their volumes. It keeps no state, so it can be interrupted and run again, also with another $REPLICAS.
# A rollback runs it as an earlier revision rendered it, so the present state is read from Kubernetes and the cluster.
# All checks come before the first change.

MIN_NODES=3
MAX_NODES=256
OTHER_TOKEN="the nodes run with another join token"
statefulset=apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$STATEFULSET
pods=api/v1/namespaces/$NAMESPACE/pods
claims=api/v1/namespaces/$NAMESPACE/persistentvolumeclaims

refuse() { fail "refused: $1"; }

exists() {
    case $(status_code "$1") in
    200) ;;
    404) return 1 ;;
    *) fail "cannot read $1" ;;
    esac
}

delete() {
    case $(status_code "$1/$2" --request DELETE) in
    2??) echo "deleted $2" ;;
    404) ;;
    *) fail "cannot delete $2" ;;
    esac
}

# Sets object, the StatefulSet, and current, its number of pods. After grow_storage only the pods may be there.
read_statefulset() {
    object=
    current=0
    if exists "$statefulset"; then
        object=$(request "$statefulset")
        current=$(field "${object#*'"spec":{'}" replicas)
    else
        while [ "$current" -lt "$MAX_NODES" ] && exists "$pods/$STATEFULSET-$current"; do current=$((current + 1)); done
    fi
}

# Sets peer, a node that knows a leader, and members: a line "ORDINAL ID STATE" for each node that a pod has ever had, the
# highest ordinal first and then the newest node. A pod that has lost its volume has had several.
# After a failure, obstacle says why.
read_members() {
    obstacle="the cluster has no leader"
    for peer in $(echo "$PEERS" | tr , ' '); do
        if ! table=$(phantomdb node status --host "$peer" --join-token-file "$TOKEN_FILE" 2>&1); then
            echo "$table"
            if matches "$table" 'join.token'; then obstacle=$OTHER_TOKEN; fi
            continue
        fi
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

# A removal is permanent, so the user has to mean it, and the rest of the upgrade must be valid.
check_scale_down() {
    # After kubectl scale the cluster has more members than pods.
    if [ "$REPLICAS" -lt "$MIN_NODES" ] && [ "$(members_where 'is_newest && is_present' | wc -l)" -ge "$MIN_NODES" ]; then
        refuse "a cluster cannot shrink to fewer than $MIN_NODES nodes"
    fi
    [ -n "$(members_where 'ordinal >= replicas && is_present')" ] || return 0
    [ "$CONFIRMED_REPLICAS" = "$REPLICAS" ] ||
        refuse "replicas=$REPLICAS removes nodes and deletes their volumes. Add --reuse-values, or set confirmScaleDownTo=$REPLICAS"
    if storage_grows; then refuse "lower replicas and raise storage.size in separate upgrades"; fi
    send PUT "$statefulset?dryRun=All" yaml "$(echo "$STATEFULSET_MANIFEST" | base64 -d)" ||
        refuse "Kubernetes would reject the StatefulSet"
    send PUT "api/v1/namespaces/$NAMESPACE/services/$STATEFULSET?dryRun=All" yaml "$(echo "$SERVICE_MANIFEST" | base64 -d)" ||
        refuse "Kubernetes would reject the Service"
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
        log=$(request "$pods/$pod/log?container=phantomdb&tailLines=1" 2>/dev/null) || continue
        matches "$log" '^this pod idles because its node is removed' || continue
        # The claim first: it goes when its pod has gone, and until then Kubernetes starts no other pod with it.
        delete "$claims" "data-$pod"
        delete "$pods" "$pod"
    done
}

read_statefulset
# Argo CD runs the hook before the installation too.
[ -n "$object" ] || [ "$current" != 0 ] || exit 0
if [ "$REPLICAS" -lt "$MIN_NODES" ] && [ "$current" -ge "$MIN_NODES" ]; then
    refuse "a cluster of $current nodes cannot shrink to fewer than $MIN_NODES"
fi
if ! read_members; then
    # A new pod could not join, and the rollout that brings the token to the others would wait for it.
    if [ "$obstacle" = "$OTHER_TOKEN" ] && [ "$current" != "$REPLICAS" ] && [ "$current" != 0 ]; then
        refuse "$obstacle. Restart them with the new token first, and change replicas in a second upgrade"
    fi
    [ "$current" -le "$REPLICAS" ] || refuse "$obstacle, so no node can be decommissioned"
    # The upgrade may be the repair.
    echo "$obstacle; the members remain"
    if storage_grows; then grow_storage; fi
    exit 0
fi
check_scale_down
if storage_grows; then
    grow_storage
    # The run after the upgrade does the rest, when a StatefulSet can replace pods again.
    exit 0
fi

recommission
decommission
# Both may have changed while nodes were leaving. Without a leader the earlier list holds, since a removal is permanent.
earlier=$members
read_members || members=$earlier
read_statefulset
delete_unused_volumes
replace_idle_pods
