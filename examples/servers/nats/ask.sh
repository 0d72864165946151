#!/bin/bash
# Sends one request to JetStream. Usage: ask.sh IP SUBJECT [BODY]
set -eu
body=${3:-}
exec 3<>"/dev/tcp/$1/4222"
printf 'CONNECT {"verbose":false}\r\nSUB ask.%s 1\r\nPUB %s ask.%s %s\r\n%s\r\n' \
  "$1.$$" "\$JS.API.$2" "$1.$$" ${#body} "$body" >&3
while read -r -t 4 line <&3; do
  [[ $line == \{* ]] || continue
  echo "$line"
  [[ $line != *'"error"'* ]]
  exit
done
exit 1
