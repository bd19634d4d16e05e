# Becomes `phantomdb "$@"`, with the settings that only a running pod knows. Follows pod.sh.

node_file() { if [ -e "$DATA_DIR/KEYS" ]; then phantomdb encryption cat --data-dir "$DATA_DIR" NODE; else cat "$DATA_DIR/NODE"; fi; }
identity() { node_file | sed -n "s/^  \"$1\": \([0-9]*\),\$/\1/p"; }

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

# A removed node would exit after every start. Its directory stays as it is: an empty pod would join again during a scale-down.
idle() {
    sleep infinity &
    trap 'kill $!; exit 0' TERM
    # The probes look for the file, and scale.sh for the message.
    touch "$POD_DIR/removed"
    echo "this pod idles because its node is removed; helm upgrade deletes or replaces it"
    wait
}

# Prints --memory in MiB. It leaves room for the program and the page cache, and stays within the request, beyond which
# Kubernetes may evict the pod. It is never below the server's own default, a quarter of the limit.
memory_budget() {
    limit=${MEMORY_LIMIT_MIB:-$MEMORY_REQUEST_MIB}
    budget=$((limit >= 2048 ? limit * 3 / 4 : limit - 512))
    budget=$((budget < MEMORY_REQUEST_MIB ? budget : MEMORY_REQUEST_MIB))
    budget=$((budget > limit / 4 ? budget : limit / 4))
    echo $((budget > 64 ? budget : 64))
}

# A variable from extraEnv takes precedence, and so does an option from extraArgs.
export_defaults() {
    [ -z "${LOCALITY_FILE:-}" ] || export PHANTOMDB_LOCALITY="${PHANTOMDB_LOCALITY:-$(cat "$LOCALITY_FILE")}"
    [ "${MEMORY_LIMIT_MIB:-$MEMORY_REQUEST_MIB}" = 0 ] || export PHANTOMDB_MEMORY="${PHANTOMDB_MEMORY:-$(memory_budget)MiB}"
    if [ "${CPU_REQUEST_MILLIS:-0}" != 0 ]; then
        export PHANTOMDB_CPUS="${PHANTOMDB_CPUS:-$(awk "BEGIN { print $CPU_REQUEST_MILLIS / 1000 }")}"
    fi
    # The last peer is NAME-nodes.NAMESPACE.svc.DOMAIN, and clients connect to the Service NAME.
    service=${POD_NAME%-*}
    domain=${PEERS##*,"$service"-nodes.}
    if [ "$domain" != "$PEERS" ]; then
        namespaced=$service.${domain%%.*}
        export PHANTOMDB_TLS_HOSTS="${PHANTOMDB_TLS_HOSTS:-$service,$namespaced,$namespaced.svc,$service.${domain%:*}}"
    fi
    # A killed server leaves its spills behind. A pod with a full volume still has to start.
    rm -rf "${SPILL_DIR:?}"/* "$SPILL_DIR"/.[!.]*
    if mkdir -p "$SPILL_DIR"; then export TMPDIR="${TMPDIR:-$SPILL_DIR}"; fi
}

# $POD_DIR lasts as long as the pod. Only a restarted container asks, so that silent peers do not delay a new pod.
if [ -e "$POD_DIR/started" ] && is_removed 2>/dev/null; then idle; fi
rm -f "$POD_DIR/removed"
# The machine's disk may be full.
touch "$POD_DIR/started" || true

# With another node at the head of --join, the server can only join.
member=
if is_initialized && ! has_data; then
    if find_member; then
        member=$peer,
    elif is_first_pod; then
        echo "this volume is empty and no member responds, but the release has had a database: refusing to create an empty one." \
            "Start the other pods, restore a backup, or delete the Secret ${POD_NAME%-*}-initialized to start empty." >&2
        exit 1
    fi
fi

# Machines without IPv6 cannot listen on [::].
case $PRIMARY_POD_IP in *:*) any='[::]' ;; *) any=0.0.0.0 ;; esac
for argument; do
    case $argument in
    --join=*) argument=--join=$member${argument#*=} ;;
    --*-addr=0.0.0.0:*) argument=${argument%%=*}=$any:${argument##*:} ;;
    esac
    shift
    set -- "$@" "$argument"
done
export_defaults
exec phantomdb "$@"
