#!/bin/bash
# Sweeps an example of examples/servers up to its first failure, and shrinks and explains that.
#
# usage: servers.sh TALLYSIM CLUSTER_FILE OUT_DIRECTORY [ARGUMENT_OF_SWEEP...]
#
# To show a failure is the purpose, so the exit code is then 0.
set -eu
tallysim=$1 cluster=$2 out=$3
shift 3

show() {
  printf '\n$ %s\n' "$*"
  "$@"
}

[[ " $*" == *" --seeds"* ]] || set -- --seeds 1..40 "$@"
mkdir -p "$out"
rm -f "$out"/seed-*.capsule
code=0
show "$tallysim" sweep --cluster "$cluster" --stop-at-first --out "$out" "$@" || code=$?
((code == 1)) || exit "$code"
capsule=$(grep -ls '^verdict: "violation"' "$out"/seed-*.capsule | sort -V | head -n 1)
failure=("$capsule")
# A sweep saves nothing if already its run without faults fails.
[[ -n $capsule ]] || failure=(--seed 1 --cluster "$cluster" --scenario no-faults)
# Both commands may exit with 1 for the violation.
show "$tallysim" shrink "${failure[@]}" --for 2m --out "$out/story.txtpb" || (($? == 1))
show "$tallysim" explain "$out/story.txtpb" || (($? == 1))
