#!/bin/sh
# Starts the program on a copy of the damaged files.
here=$(cd "$(dirname "$0")" && pwd) || exit
top=$(mktemp -d) && work=$top || exit
trap 'rm -rf "$top"' EXIT
trap 'exit 130' INT TERM
cp -a "$here/files/." "$work" && cd "$work" || exit
env harness node lww --bug no-fsync --id A --port 8000
