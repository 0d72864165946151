<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" time="0.015">
<testsuite name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" skipped="0" time="0.015">
<testcase classname="tallysim --level node --set event_count_max=1000: violations" name="hang: the run has too many events" time="0">
<failure message="the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N">4 of 4 runs failed in this way.
seed 3: the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
replay: tallysim run --seed 3 --level node --set event_count_max=1000

the story of seed 3, shrunk: hang: the run has too many events
   219.689 ms  n1        from n3: vote granted: term 1 -&gt; elected leader of term 1, log ends at 0
  2000.000 ms  phase     the liveness phase begins with the healed nodes n1, n3 (all others are
                         frozen)
                         ... 62 lines in between (--all shows them)
  2000.000 ms  phase     client 2 sends a test command
  2000.000 ms  client 2  asks n3: open a session
  2001.404 ms            ... 3 more like those above
  2003.047 ms  n1        from n3: append reply: term 1, log matches up to 6 -&gt; committed up to 6;
                         answers n3: index 6 for 'open a session'
  2003.770 ms  n3        from n1: answer: index 6 for 'open a session' -&gt; answers client 2: index 6
  2004.539 ms  client 2  from n3: answer: index 6 for 'open a session'
  2004.539 ms  client 2  asks n3: increment liveness by 1 (session 6, sequence 1)
  2006.376 ms            ... 3 more like those above
  2008.122 ms  n1        from n3: append reply: term 1, log matches up to 7 -&gt; committed up to 7;
                         answers n3: 1 for 'increment liveness by 1 (session 6, sequence 1)'
  2008.678 ms  n3        from n1: answer: 1 for 'increment liveness by 1 (session 6, sequence 1)' -&gt;
                         answers client 2: 1
  2009.129 ms  client 2  from n3: answer: 1 for 'increment liveness by 1 (session 6, sequence 1)'
  2009.129 ms  phase     the healed nodes answered the test command; they must now reach the same
                         state
  2020.194 ms  n3        from n1: heartbeat: term 1, after 7 (term 1), commit 7 -&gt; committed up to 7
  2020.194 ms  phase     the healed nodes have the same state; they must now keep their leader
  2220.849 ms  n1        from n3: read index request -&gt; answers n3: index 7
  2240.715 ms  n1        from n3: append reply: term 1, log matches up to 7 -&gt; a quorum confirms its
                         leadership: 1 read may use the state after entry 7
  3295.394 ms  phase     the leader has stayed; every healed member must now serve clients
  3295.394 ms  client 2  asks n1: increment liveness by 1 (key 179d)
  3297.394 ms            ... 2 more like those above
  3299.025 ms  n1        from n3: append reply: term 1, log matches up to 8 -&gt; committed up to 8;
                         answers client 2: 2 for 'increment liveness by 1 (key 179d)'
  the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with
    --set event_count_max=N
to repeat the shrunk run: tallysim explain hangs/story-3.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
