[ -e format-1 ] || { echo "error: the disk is not prepared"; exit 1; }
[ ! -e /tmp/lock ] || { echo "error: version $1 finds a lock"; exit 1; }
trap 'rm /tmp/lock; exit 0' TERM
touch /tmp/lock
echo "version $1 is up"
sleep 1000 &
wait
