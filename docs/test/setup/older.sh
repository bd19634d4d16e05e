# The nodes start with the binary to upgrade from.
ln -sf "$OLDER" bin/phantomdb
