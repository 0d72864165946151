#!/bin/sh
# Usage: with-certificate.sh ROLE IP COMMAND...
#
# Makes a certificate in the folder tls, unless there is one, and then runs the command. This
# happens inside the simulation, so the seed decides the keys and the dates. Every machine makes the
# same authority, whose key is no secret: never use these certificates elsewhere.
set -e
if [ ! -e tls/done ]; then
  mkdir -p tls
  cd tls
  # The header of an Ed25519 key in PKCS #8, and 32 times the digit 0.
  printf '\060\056\002\001\000\060\005\006\003\053\145\160\004\042\004\040%032d' 0 >ca.key
  openssl req -config /dev/null -x509 -key ca.key -subj /CN=Simulated -set_serial 1 -out ca.crt \
    -addext basicConstraints=critical,CA:TRUE -addext keyUsage=keyCertSign
  openssl req -config /dev/null -x509 -CA ca.crt -CAkey ca.key -newkey ed25519 -nodes \
    -subj "/CN=$2" -addext "subjectAltName=URI:tally://tally/$1,IP:$2" -keyout tls.key -out tls.crt
  sync ca.crt tls.key tls.crt . ..
  : >./done
  cd ..
fi
shift 2
exec "$@"
