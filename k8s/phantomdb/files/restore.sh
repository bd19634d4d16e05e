# Gives the first pod of a new release its data with `phantomdb restore "$@"`. Follows pod.sh.

if has_data && [ ! -e "$DATA_DIR/RESTORING" ]; then exit 0; fi
# A pod that has lost its volume gets the data from its peers. The backup would silently lack later commits.
if is_initialized || find_member 2>/dev/null; then exit 0; fi

if is_first_pod; then
    phantomdb restore --data-dir "$DATA_DIR" "$@" &
    wait $!
else
    # A server gives up joining after a minute, and a bootstrap needs all first pods running at once.
    echo "waiting for the first pod to restore the backup"
    until curl --silent --max-time 5 --noproxy '*' --output /dev/null "http://${PEERS%%:*}:8080/health"; do sleep 2; done
fi
