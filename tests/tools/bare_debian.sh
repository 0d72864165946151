#!/bin/bash
# Unpacks the archive of `./dev package` in a bare Debian, as a user without root, and sweeps there.
# Needs root, and keeps the system in build/bare-SUITE.
#
# usage: bare_debian.sh SUITE ARCHIVE DIGEST LUGGAGE
#
# DIGEST is that of `tallysim sweep --seeds 1..20` outside. The folder LUGGAGE has a cluster file
# with an image. The first system leaves capsules there, which each later one must replay.
set -eu
set -o pipefail
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)

expect() {  # TEXT FILE
  grep -qF -- "$1" "$2" && return
  printf '%s\n' "$(cat "$2")" "$2 lacks: $1" >&2
  exit 1
}

case ${1:-} in
  --inside)
    mkdir "/tmp/any where"
    cd "/tmp/any where"
    tar -xzf /input/archive.tar.gz --strip-components=1
    PATH=$PWD/bin:$PATH
    cp -r /input/forgetful .
    cd forgetful
    tallysim sweep --seeds 1..20 --json >/tmp/own.json
    expect "\"digest\":\"$2\"" /tmp/own.json
    tallysim sweep --cluster cluster.txtpb --seeds 1..64 --out found --shrink 30s \
      --junit found/junit.xml >/tmp/log || (($? == 1))
    expect 'failures="1" errors="0"' found/junit.xml
    expect "to repeat the shrunk run" found/junit.xml
    echo "$(cat /etc/debian_version), user $(id -u): $(tail -n 1 /tmp/log)"
    cd /input/luggage
    [[ -d found ]] || tallysim sweep --cluster cluster.txtpb --seeds 1..20 --out found >/tmp/log ||
      expect "no order explains what clients saw" /tmp/log
    for capsule in found/*.capsule; do
      tallysim replay "$capsule" --json >/tmp/replay.json || (($? == 1))
      for part in '"outcome":"reproduced"' '"differs_at":null' '"changed_inputs":[]'; do
        expect "$part" /tmp/replay.json
      done
      echo "$capsule replays, event for event"
    done
    ;;
  --unshared)
    # These mounts are invisible outside, and vanish when the command ends.
    for folder in dev proc; do mount --rbind "/$folder" "$2/$folder"; done
    for folder in tmp input; do mount -t tmpfs none "$2/$folder"; done
    cp "$3" "$2/input/archive.tar.gz"
    cp -r "$top/tests/tools/bare_debian.sh" "$top/tests/programs/forgetful" "$2/input"
    mount --bind --mkdir "$5" "$2/input/luggage"
    chmod -R a+rX "$2/input"
    chmod a+w "$5"
    exec env -i PATH=/usr/sbin:/usr/bin chroot --userspec=65534:65534 "$2" \
      bash /input/bare_debian.sh --inside "$4"
    ;;
  *)
    (($# == 4)) || { echo "usage: bare_debian.sh SUITE ARCHIVE DIGEST LUGGAGE" >&2 && exit 2; }
    root=$top/build/bare-$1
    if [[ ! -d $root/input ]]; then
      rm -rf --one-file-system "$root"
      debootstrap --variant=minbase "$1" "$root" >"$root.log" || { cat "$root.log" && exit 3; }
      mkdir "$root/input"
    fi
    exec unshare --mount --propagation private "$0" --unshared "$root" "${@:2}"
    ;;
esac
