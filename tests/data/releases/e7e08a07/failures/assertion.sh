echo is up
[ -e used ] || exec sleep 1000 >used
sleep 0.2

echo '{"antithesis_assert": {"assert_type": "always", "message": "it adds up",' \
  '"condition": false}}' >>"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
exec sleep 1000
