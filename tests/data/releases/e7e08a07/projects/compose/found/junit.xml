<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --cluster compose.yaml --env LOCK=pid --scenario plan.txtpb" tests="1" failures="1" errors="0" time="13.029">
<testsuite name="tallysim --cluster compose.yaml --env LOCK=pid --scenario plan.txtpb" tests="1" failures="1" errors="0" skipped="0" time="13.029">
<testcase classname="tallysim --cluster compose.yaml --env LOCK=pid --scenario plan.txtpb: violations" name="process: a server does not start again: error the pid file exists" time="0">
<failure message="web (n3) exits with the code 1, 0 ms after its restart. Its first error: error: the pid file exists">1 of 1 run failed in this way.
seed 1: web (n3) exits with the code 1, 0 ms after its restart. Its first error: error: the pid file exists
replay: tallysim run --seed 1 --cluster compose.yaml --env LOCK=pid --scenario plan.txtpb

the story of seed 1, shrunk: process: a server does not start again: error the pid file exists: on web
n1 is migrate, n2 is store, n3 is web.
  4302.671 ms  fault 1:  kill web for 50 ms
  4352.671 ms  web       restarts
  4352.671 ms  web       | error: the pid file exists
  4352.671 ms  web       exits with the code 1
  web (n3) exits with the code 1, 0 ms after its restart
to repeat the shrunk run: tallysim explain found/story-1.txtpb --cluster compose.yaml --env LOCK=pid
</failure>
</testcase>
</testsuite>
</testsuites>
