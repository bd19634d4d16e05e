# Writes the region and zone of the machine $NODE_NAME to $LOCALITY_FILE, in the format of --locality. Follows api.sh.

if ! machine=$(request "api/v1/nodes/$NODE_NAME" --max-time 5 --retry "${RETRIES:-2}" --retry-connrefused); then
    # A pod that has run before must not need the API to start. A new one would silently count as in no zone.
    if [ -e "$LOCALITY_FILE" ]; then
        echo "cannot read the labels of $NODE_NAME; the locality remains $(cat "$LOCALITY_FILE")"
        exit 0
    fi
    echo "cannot read the labels of $NODE_NAME; allow it, or set localityFromNode=false" >&2
    exit 1
fi

labels=$(printf %s "$machine" | grep -o '"labels":{[^}]*}' | head -n 1)
locality=
for level in region zone; do
    name=$(field "$labels" "topology\.kubernetes\.io/$level")
    if [ -n "$name" ]; then
        locality=${locality:+$locality,}$level=$name
    else
        echo "$NODE_NAME has no label topology.kubernetes.io/$level"
    fi
done
echo "the locality is ${locality:-empty}"
# A pod with a full volume still has to start.
echo "$locality" >"$LOCALITY_FILE.new" && mv "$LOCALITY_FILE.new" "$LOCALITY_FILE" || [ -e "$LOCALITY_FILE" ]
