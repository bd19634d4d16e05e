# Installs the new binary.
ln -sf "$BINARY" bin/phantomdb
