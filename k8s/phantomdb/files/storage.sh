# The part of scale.sh that grows the volumes to $STORAGE_SIZE. Kubernetes lets a claim grow, but rejects any change of a
# StatefulSet's claim template. So the StatefulSet is deleted without its pods, and the one that Helm creates adopts them.

# Whether the quantity $1 is less than $2.
is_less() {
    awk -v left="$1" -v right="$2" '
        function bytes(quantity, unit) {
            unit = quantity
            sub(/^[0-9.]*/, "", unit)
            if (unit == "" || unit == "m") return quantity / (unit == "m" ? 1000 : 1)
            return quantity * (unit ~ /i/ ? 1024 : 1000) ^ index("KMGTP", toupper(substr(unit, 1, 1)))
        }
        BEGIN { exit !(bytes(left) + 1 < bytes(right)) }'
}

# Succeeds if the volumes of the StatefulSet $object have to grow, and ends the Job at any other change of them.
storage_grows() {
    [ -n "$object" ] || return 1
    template=${object##*'"volumeClaimTemplates":['}
    size=$(field "$template" storage)
    class=$(field "$template" storageClassName)
    [ "$class" = "$STORAGE_CLASS" ] || refuse "storage.className cannot change from \"$class\" to \"$STORAGE_CLASS\""
    if is_less "$STORAGE_SIZE" "$size"; then refuse "storage.size cannot shrink from $size to $STORAGE_SIZE"; fi
    is_less "$size" "$STORAGE_SIZE"
}

# Grows each claim that is too small. $1 is the query of the requests.
grow_claims() {
    for ordinal in $(seq 0 $((REPLICAS - 1))); do
        claim=$claims/data-$STATEFULSET-$ordinal
        exists "$claim" || continue
        found=$(request "$claim") || return 1
        is_less "$(field "${found#*'"spec":{'}" storage)" "$STORAGE_SIZE" || continue
        send PATCH "$claim$1" merge-patch+json "{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"$STORAGE_SIZE\"}}}}" || return 1
    done
}

grow_storage() {
    grow_claims '?dryRun=All' || refuse "Kubernetes cannot grow the volumes"
    # Helm has to be able to create what is deleted here.
    manifest=$(echo "$STATEFULSET_MANIFEST" | base64 -d | sed "\$ s/storage: [^}]*/storage: $size/")
    send PUT "$statefulset?dryRun=All" yaml "$manifest" || refuse "Kubernetes would reject the StatefulSet"
    grow_claims '' || fail "not all volumes have grown; repeat the upgrade"
    send DELETE "$statefulset" json '{"propagationPolicy":"Orphan"}'
    while exists "$statefulset"; do sleep 1; done
    echo "the volumes grow from $size to $STORAGE_SIZE"
}
