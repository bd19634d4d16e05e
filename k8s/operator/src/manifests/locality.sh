# Waits until the operator has copied the region and zone of this pod's machine into an annotation. Follows the chart's pod.sh.

[ -s "$LOCALITY_FILE" ] || echo "waiting for the operator to set the locality"
until [ -s "$LOCALITY_FILE" ]; do sleep 1; done
