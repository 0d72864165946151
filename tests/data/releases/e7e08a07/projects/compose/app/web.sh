[ ! -e "/state/$LOCK" ] || { echo "error: the $LOCK file exists"; exit 1; }
: >"/state/$LOCK"
exec sleep 1000
