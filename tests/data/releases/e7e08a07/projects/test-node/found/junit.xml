<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --cluster cluster.txtpb --scenario plan.txtpb" tests="1" failures="1" errors="0" time="0.287">
<testsuite name="tallysim --cluster cluster.txtpb --scenario plan.txtpb" tests="1" failures="1" errors="0" skipped="0" time="0.287">
<testcase classname="tallysim --cluster cluster.txtpb --scenario plan.txtpb: violations" name="test: TestKept" time="0">
<failure message="TestKept fails">1 of 1 run failed in this way.
seed 1: TestKept fails
replay: tallysim run --seed 1 --cluster cluster.txtpb --scenario plan.txtpb

the story of seed 1, shrunk: test: TestKept fails
n2 is suite.
    22.886 ms  fault 1:  n1 loses power for 10 ms
    22.886 ms  n1        the power loss takes 50 unsynced bytes of
                         /data/appendonlydir/appendonly.aof.1.incr.aof (read after the restart)
    32.886 ms  n1        restarts (12 log lines hidden)
    32.886 ms  phase     healing: all faults are over, and all nodes run
    33.086 ms  n1        | * DB loaded from base file appendonly.aof.1.base.rdb: 0.000 seconds
    33.086 ms  n1        | * DB loaded from append only file: 0.000 seconds
    33.287 ms  n1        | * Opening AOF incr file appendonly.aof.1.incr.aof on server start
    33.287 ms  n1        | * Ready to accept connections
  1018.804 ms  suite     | --- FAIL: TestKept (1s)
  1018.804 ms  suite     exits with the code 1
  TestKept fails
to repeat the shrunk run: tallysim explain found/story-1.txtpb --cluster cluster.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
