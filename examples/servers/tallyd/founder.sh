#!/bin/sh
# Runs one of the first three nodes, or its successor on a new disk. Usage: founder.sh TALLYD ID IP
set -eu
program=$1 how=--bootstrap
# A successor gets the newest release. The others may raise the group's level while it is away.
[ ! -e successor ] || program=tallyd how=--join
if [ -e replacing ]; then
  # The operator keeps trying for as long as the node runs.
  while kill -0 $$ 2>/dev/null; do
    if tallyctl --timeout-ms 2000 members replace "$2" "$2=$3:8081"; then
      rm replacing
      break
    fi
    sleep 0.2
  done &
fi
exec "$program" --id "$2" --data tally "$how" --peers "$TALLY_PEERS" --insecure \
  --redis-listen "$3:6379" --election-timeout-ms 400 --segment-bytes 65536
