<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" time="0.008">
<testsuite name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" skipped="0" time="0.008">
<testcase classname="tallysim --level node --set event_count_max=1000: violations" name="hang: the run has too many events" time="0">
<failure message="the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N">4 of 4 runs failed in this way.
seed 3: the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
replay: tallysim run --seed 3 --level node --set event_count_max=1000

the story of seed 3, shrunk: hang: the run has too many events
   219.257 ms  n1        from n3: vote granted: term 1 -&gt; elected leader of term 1, log ends at 0
  2000.000 ms  phase     healing: all faults are over for n1, n2, n3
  2000.000 ms  phase     client 0 sends a test command
                         ... 33 lines in between (--all shows them)
  2006.210 ms  client 0  from n1: answer: 1 for 'increment liveness by 1 (session 2, sequence 1)'
  2006.210 ms  phase     the healed nodes answered the test command; they must now reach the same
                         state
  2019.780 ms            ... 2 more like those above
  2019.780 ms  phase     the healed nodes have the same state; they must now keep their leader
  2220.649 ms  n1        from n3: read index request -&gt; answers n3: index 3
  2240.101 ms  n1        from n3: append reply: term 1, log matches up to 3 -&gt; a quorum confirms its
                         leadership: 1 read may use the state after entry 3
  2241.078 ms  n1        from n2: read index request -&gt; answers n2: index 3
  3294.980 ms  phase     the leader has stayed; every healed member must now serve clients
  3294.980 ms  client 0  asks n1: increment liveness by 1 (key e1b8)
  3296.980 ms            ... 3 more like those above
  3298.211 ms  n1        from n3: append reply: term 1, log matches up to 4 -&gt; committed up to 4;
                         answers client 0: 2 for 'increment liveness by 1 (key e1b8)'
  3299.211 ms  client 0  from n1: answer: 2 for 'increment liveness by 1 (key e1b8)'
  3299.211 ms  client 0  asks n1: get c0
  3300.386 ms            ... 2 more like those above
  3302.211 ms  n1        from n2: append reply: term 1, log matches up to 4 -&gt; a quorum confirms its
                         leadership: 1 read may use the state after entry 4; answers client 0: 0 for
                         'get c0', from its state after entry 4
  3303.211 ms  client 0  from n1: answer: 0 for 'get c0'
  3303.211 ms  client 0  asks n2: increment liveness by 1 (key b405)
  3304.211 ms  n2        from client 0: increment liveness by 1 (key b405) -&gt; forwards a request to
                         n1
  3306.211 ms            ... 2 more like those above
  3306.211 ms  n3        from n1: append: term 1, entries 5..5 after 4 (term 1), commit 4 -&gt;
                         appended entry 5 from n1
  the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with
    --set event_count_max=N
to repeat the shrunk run: tallysim explain hangs/story-3.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
