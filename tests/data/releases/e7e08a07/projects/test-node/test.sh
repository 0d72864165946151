until redis-cli -e -h "$1" set a 1; do sleep 0.1; done
sleep 1
[ "$(redis-cli -h "$1" get a)" = 1 ] || { echo '--- FAIL: TestKept (1s)'; exit 1; }
