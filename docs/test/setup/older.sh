# Without curl, the pages' loops would wait for /ready until the timeout.
curl --version
# The nodes start with the binary to upgrade from.
ln -sf "$OLDER" bin/phantomdb
