#!/bin/bash
# Succeeds if the node at $1 serves, and is a primary or follows one.
fail() {
  echo "error: $1"
  exit 1
}

text=$(redis-cli -h "$1" <<<$'cluster info\ninfo replication')
[[ $text == *state:ok* ]] || fail "the cluster is down"
[[ $text == *role:master* ]] && exit
[[ $text == *link_status:up* && $text =~ master_host:([0-9.]+) ]] || fail "the link is down"
[[ $(redis-cli -h "${BASH_REMATCH[1]}" role) == master* ]] || fail "it follows a replica"
