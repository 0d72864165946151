#!/bin/bash
# Shows the bug of lost-object.txtpb without the simulator. Needs minio, curl, and the ports 9001
# to 9004. Exits with 1 if the object is lost, and with 2 if it cannot tell.
set -u
cd "$(mktemp -d)" || exit 2
trap '{ kill -KILL $(jobs -p); wait; } 2>/dev/null; rm -rf "$PWD"' EXIT
export MINIO_ROOT_USER=tester MINIO_ROOT_PASSWORD=only-a-test MINIO_UPDATE=off MINIO_BROWSER=off
export MINIO_CI_CD=1 HOME=$PWD # the first allows drives on the system's disk

s3() { # NODE PATH [CURL_ARGUMENT...]
  curl -sS --noproxy '*' --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u tester:only-a-test \
    -H x-amz-content-sha256:UNSIGNED-PAYLOAD "http://127.0.0.1:900$1/$2" "${@:3}"
}

drives=()
for n in 1 2 3 4; do drives+=("http://127.0.0.1:900$n$PWD/$n"); done
for n in 1 2 3 4; do
  export _MINIO_SERVER_LOCAL=127.0.0.1:900$n # in a container, it must be told which node it is
  minio server --address "$_MINIO_SERVER_LOCAL" "${drives[@]}" &>"$n.log" &
done
sleep 10
s3 1 bucket -X PUT && s3 1 bucket/object -X PUT -d old || exit 2

kill -STOP $!
s3 2 bucket/object -X PUT -d new --max-time 3
sleep 1
kill -CONT $!
sleep 5
s3 1 bucket/object | tee answer
printf '\nIts files:\n'
find ./?/bucket -type f
grep -q NoSuchKey answer && exit 1
grep -qxE 'old|new' answer || exit 2
