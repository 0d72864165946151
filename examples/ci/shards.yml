# A workflow for GitHub Actions that sweeps a server on the runner, in two shards. Copy it to
# .github/workflows, replace the step that installs memcached, and make `merge` the required check.
# The repository's variable TALLYSIM_URL names the archive of `./dev package`.
# The artifact `tally` holds the page, the capsules and the scenarios of all shards.
name: tally
on: [push, pull_request]
permissions: { contents: read }
env:
  TALLYSIM_URL: ${{ vars.TALLYSIM_URL }}
jobs:
  sweep:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false    # a failing shard must not cancel the other shards
      matrix: { shard: [1, 2] }
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install -y memcached
      - run: |
          curl -fsSL "$TALLYSIM_URL" | tar -xz --strip-components=1 -C "$RUNNER_TEMP"
          "$RUNNER_TEMP/bin/tallysim" sweep --cluster cluster.txtpb --seeds "$GITHUB_SHA+1000000" \
            --shard ${{ matrix.shard }}/${{ strategy.job-total }} --for 10m --out found --shrink 5m
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: "shard-${{ matrix.shard }}", path: found }
  merge:
    needs: sweep
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v4
        with: { pattern: "shard-*", path: found, merge-multiple: true }
      - run: |
          curl -fsSL "$TALLYSIM_URL" | tar -xz --strip-components=1 -C "$RUNNER_TEMP"
          "$RUNNER_TEMP/bin/tallysim" merge found --out found --junit found/junit.xml
      - uses: actions/upload-artifact@v4
        if: always()
        with: { name: tally, path: found }
