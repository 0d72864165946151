[ ! -e lock ] || echo the lock is in use
: >lock
echo is up
exec sleep 1000
