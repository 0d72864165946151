#!/bin/bash
# Syncs the name of its file, but not the content. It also prints what XML cannot hold.
tell() {  # TYPE MESSAGE CONDITION
  printf '{"antithesis_assert": {"assert_type": "%s", "message": "%s", "condition": %s}}\n' "$@" \
    >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
}

printf 'error: ]]> <b a="1">&amp; \033[31m \001 \377 \357\277\276 ä\n' >&2
tell always "it starts" true
tell sometimes "pigs fly" false
if [[ -e /data/file && ! -s /data/file ]]; then tell always "data <stays> ]]>" false; fi
: >>/data/file
sync
echo data >>/data/file
exec sleep 1000
