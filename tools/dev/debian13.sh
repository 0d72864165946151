#!/bin/bash
# Runs commands in a Debian 13 below build/debian13, for `./dev check --debian13`. Needs root.
#
#     debian13.sh prepare PACKAGE...   makes the system if it is missing, installs the packages, and
#                                      copies the source tree into it
#     debian13.sh run COMMAND...       runs a command in that copy, as a user without root
set -eu
set -o pipefail

top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd -P)
root=$top/build/debian13
copy=/srv/tally  # allow(computer-path): this script makes the folder

# Mounts in a namespace of their own are invisible outside, and vanish when the command ends.
if [[ ${1:-} != --unshared ]]; then
  exec unshare --mount --propagation private "$0" --unshared "$@"
fi
shift

# After chroot, Linux would deny Chromium the namespaces for its sandbox. So use pivot_root.
enter() {  # COMMAND...
  mount --bind "$root" "$root"
  for folder in dev proc sys; do mount --rbind "/$folder" "$root/$folder"; done
  cd "$root"
  pivot_root . mnt
  umount --lazy /mnt
  exec env -i -C "$copy" PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

case ${1:-} in
  prepare)
    if [[ ! -d $root$copy ]]; then
      rm -rf --one-file-system "$root"
      debootstrap --variant=minbase trixie "$root"
      # Packages must not start their servers.
      printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d"
      chroot "$root" useradd --create-home --uid 1000 tester
      install -d -o 1000 -g 1000 "$root$copy" "$root$copy/build"
    fi
    cp /etc/hosts /etc/resolv.conf "$root/etc"
    # Files that have not changed keep their times, and so are not compiled again.
    rsync -rlpog --checksum --delete --chown=1000:1000 --exclude=/.git --include=/build/clients \
      --exclude='/build/*' "$top/" "$root$copy"
    enter apt-get -q -y --update install --no-install-recommends "${@:2}"
    ;;
  run) enter setpriv --reuid=tester --regid=tester --init-groups --reset-env \
    env LANG=C.UTF-8 "${@:2}" ;;
  *)
    echo "usage: debian13.sh prepare PACKAGE... | run COMMAND..." >&2
    exit 2
    ;;
esac
