<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --cluster cluster.txtpb --scenario plan.txtpb" tests="1" failures="1" errors="0" time="0.682">
<testsuite name="tallysim --cluster cluster.txtpb --scenario plan.txtpb" tests="1" failures="1" errors="0" skipped="0" time="0.682">
<testcase classname="tallysim --cluster cluster.txtpb --scenario plan.txtpb: violations" name="client: a test command fails: main/eventually_get: error the key is lost" time="0">
<failure message="on driver (n1), main/eventually_get exits with the code 1. Its output: error: the key is lost">1 of 1 run failed in this way.
seed 1: on driver (n1), main/eventually_get exits with the code 1. Its output: error: the key is lost
replay: tallysim run --seed 1 --cluster cluster.txtpb --scenario plan.txtpb

the story of seed 1, shrunk: client: a test command fails: main/eventually_get: error the key is lost: on driver
n1 is driver, n2 is store.
  1012.557 ms  driver    starts main/serial_driver_ping
  1022.545 ms  fault 1:  kill store for 10 ms
  1032.545 ms  store     restarts (5 log lines hidden)
  1032.545 ms  phase     healing: all faults are over, and all nodes run
  1032.746 ms  store     | # Server initialized
  1032.746 ms  store     | * Ready to accept connections
  1116.152 ms  driver    main/serial_driver_ping succeeds
  1365.880 ms  driver    starts main/eventually_get
  1368.847 ms  driver    | main/eventually_get: error: the key is lost
  1368.847 ms  driver    main/eventually_get exits with the code 1
  on driver (n1), main/eventually_get exits with the code 1
to repeat the shrunk run: tallysim explain found/story-1.txtpb --cluster cluster.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
