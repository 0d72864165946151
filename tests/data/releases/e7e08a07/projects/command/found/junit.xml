<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --scenario plan.txtpb --env 'NOTE=a note' -- sh test.sh" tests="1" failures="1" errors="0" time="0.073">
<testsuite name="tallysim --scenario plan.txtpb --env 'NOTE=a note' -- sh test.sh" tests="1" failures="1" errors="0" skipped="0" time="0.073">
<testcase classname="tallysim --scenario plan.txtpb --env 'NOTE=a note' -- sh test.sh: violations" name="test: saves in time" time="0">
<failure message="saves in time fails">1 of 1 run failed in this way.
seed 1: saves in time fails
replay: tallysim run --seed 1 --scenario plan.txtpb --env 'NOTE=a note' -- sh test.sh

the story of seed 1, shrunk: test: saves in time fails
     0.000 ms  fault 1:  delay thread 101 of n1 by 50.164 ms after its close number 1
     0.000 ms  n1        runs sh
     0.000 ms  n1        | 1..2
     0.000 ms  n1        | ok 1 - has its variable
     0.000 ms  n1        thread 101 (sh) stands still for 50.164 ms after close() in dash+0x165bb,
                         while the others go on
    50.216 ms  n1        meanwhile, thread 100 (sh) gets to dash+0xbcbf
    50.216 ms  n1        | not ok 2 - saves in time
    50.216 ms  n1        exits with the code 0
  saves in time fails
RACE  the test fails in 40 of 40 runs with this delay, and in 0 of 40 without it
  thread 101 (sh) waits here for 50.164 ms   dash+0x165bb, after close()
  meanwhile, thread 100 (sh) gets here       dash+0xbcbf
to repeat the shrunk run: tallysim explain found/story-1.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
