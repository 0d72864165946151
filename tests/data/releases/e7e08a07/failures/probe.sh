[ ! -e first ] || : >second
: >first
echo is up
exec sleep 1000
