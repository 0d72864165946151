#!/bin/sh
# nginx resolves a name in proxy_pass once, at its start. With a variable, it asks the resolver.
# shellcheck disable=SC2016
target='$web'
[ "$BUG" = one-address ] && target=web
cat >/tmp/nginx.conf <<END
daemon off;
error_log stderr;
events {}
http {
  access_log off;
  resolver 127.0.0.11 valid=10s;
  server {
    set \$web web;
    location / { proxy_pass http://$target:8000; }
  }
}
END
exec nginx -c /tmp/nginx.conf
