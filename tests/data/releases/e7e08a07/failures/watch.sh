while read -r verb key value; do
  [ "$verb" != watch ] || next=$key
  if [ "$verb" = put ]; then
    redis-cli -h "$1" rpush changes "$key=$value" || echo unknown
  elif [ "$verb" = get ]; then
    (echo nil; redis-cli -h "$1" lrange changes 0 -1 | sed -n "s/^$key=//p") | tail -n 1
  else
    for change in $(redis-cli -h "$1" lrange changes $((next - 1)) -1); do
      printf '%s ' "$next:$change"
      next=$((next + 1))
    done
    echo
  fi
done
