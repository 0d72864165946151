[ "$2" = --new ] || { echo "error: the data is in use"; exit 1; }
exec redis-server /etc/redis.conf --bind "$1" --port "$PORT"
