[ -z "$1" ] || { echo panic: no peers; exit 2; }
echo is up
exec sleep 1000
