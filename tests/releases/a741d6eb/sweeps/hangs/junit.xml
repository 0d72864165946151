<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" time="0.043">
<testsuite name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" skipped="0" time="0.043">
<testcase classname="tallysim --level node --set event_count_max=1000: violations" name="hang: the run has too many events" time="0">
<failure message="the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N">4 of 4 runs failed in this way.
seed 3: the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
replay: tallysim run --seed 3 --level node --set event_count_max=1000

the story of seed 3, shrunken: hang: the run has too many events
Trace lines that led to the violation (99 of 99).
These 99 lines are folded into 62: &quot;...&quot; stands for repeated or less important lines. --all unfolds them.
   219.689 ms  n1        from n3: vote granted: term 1 -&gt; elected leader of term 1, log ends at 0
       ... 26 lines in between (--all shows them)
   220.407 ms  n2        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; follows n1, leader of term 1; appended entry 1 from n1
   220.886 ms  n1        from n3: append reply: term 1, log matches up to 0 -&gt; n3 matches up to 0: starts pipelining entries; a quorum confirms its leadership: 1 read may use the state after entry 1
   220.966 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; n2 matches up to 0: starts pipelining entries
   221.208 ms  n2        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; nothing new from n1: already has all entries up to 1
   221.454 ms  n3        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; nothing new from n1: already has all entries up to 1
   221.461 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 1
   221.542 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 1
   222.095 ms  n1        from n3: append reply: term 1, log matches up to 1 -&gt; committed up to 1; answers n3: index 1 for 'read index request'; answers n2: index 1 for 'read index request'
   222.426 ms  n2        from n1: answer: index 1 for 'read index request' -&gt; committed up to 1
   222.573 ms  n3        from n1: answer: index 1 for 'read index request' -&gt; committed up to 1
   458.184 ms  client 1  asks n3 again: open a session
   459.182 ms  n3        from client 1: open a session -&gt; forwards a request to n1
   459.990 ms  n1        from n3: open a session -&gt; proposes entry 2
   460.565 ms  n3        from n1: append: term 1, entries 2..2 after 1 (term 1), commit 1 -&gt; appended entry 2 from n1
   460.877 ms  n2        from n1: append: term 1, entries 2..2 after 1 (term 1), commit 1 -&gt; appended entry 2 from n1
   462.155 ms  n1        from n3: append reply: term 1, log matches up to 2 -&gt; committed up to 2; answers n3: index 2 for 'open a session'
   463.085 ms  n3        from n1: answer: index 2 for 'open a session' -&gt; answers client 1: index 2
   463.710 ms  client 1  from n3: answer: index 2 for 'open a session'
   463.710 ms  client 1  asks n3: increment c1 by 10 (session 2, sequence 1)
   464.127 ms  n3        from client 1: increment c1 by 10 (session 2, sequence 1) -&gt; forwards a request to n1
   464.857 ms  n1        from n3: increment c1 by 10 (session 2, sequence 1) -&gt; proposes entry 3
   465.076 ms  n3        from n1: append: term 1, entries 3..3 after 2 (term 1), commit 2 -&gt; appended entry 3 from n1; committed up to 2
   465.719 ms  n2        from n1: append: term 1, entries 3..3 after 2 (term 1), commit 2 -&gt; appended entry 3 from n1; committed up to 2
   466.346 ms  n1        a disk call completed -&gt; committed up to 3; answers n3: 10 for 'increment c1 by 10 (session 2, sequence 1)'
   467.272 ms  n3        from n1: answer: 10 for 'increment c1 by 10 (session 2, sequence 1)' -&gt; answers client 1: 10
   468.205 ms  client 1  from n3: answer: 10 for 'increment c1 by 10 (session 2, sequence 1)'
   480.282 ms            ... 2 more like those above
  1000.000 ms  client 0  asks n1: open a session
  1001.285 ms            ... 3 more like those above
  1001.941 ms  n1        from n3: append reply: term 1, log matches up to 4 -&gt; committed up to 4; answers client 0: index 4 for 'open a session'
  1002.799 ms  client 0  from n1: answer: index 4 for 'open a session'
  1002.799 ms  client 0  asks n1: increment c0 by 1 (session 4, sequence 1)
  1003.827 ms            ... 3 more like those above
  1004.703 ms  n1        from n2: append reply: term 1, log matches up to 5 -&gt; committed up to 5; answers client 0: 1 for 'increment c0 by 1 (session 4, sequence 1)'
  1004.964 ms  client 0  from n1: answer: 1 for 'increment c0 by 1 (session 4, sequence 1)'
  1020.276 ms            ... 2 more like those above
  2000.000 ms  phase     the liveness phase begins with the healed nodes n1, n3 (all others are frozen)
  2000.000 ms  phase     client 2 sends a test command
  2000.000 ms  client 2  asks n3: open a session
  2001.404 ms            ... 3 more like those above
  2003.047 ms  n1        from n3: append reply: term 1, log matches up to 6 -&gt; committed up to 6; answers n3: index 6 for 'open a session'
  2003.770 ms  n3        from n1: answer: index 6 for 'open a session' -&gt; answers client 2: index 6
  2004.539 ms  client 2  from n3: answer: index 6 for 'open a session'
  2004.539 ms  client 2  asks n3: increment liveness by 1 (session 6, sequence 1)
  2006.376 ms            ... 3 more like those above
  2008.122 ms  n1        from n3: append reply: term 1, log matches up to 7 -&gt; committed up to 7; answers n3: 1 for 'increment liveness by 1 (session 6, sequence 1)'
  2008.678 ms  n3        from n1: answer: 1 for 'increment liveness by 1 (session 6, sequence 1)' -&gt; answers client 2: 1
  2009.129 ms  client 2  from n3: answer: 1 for 'increment liveness by 1 (session 6, sequence 1)'
  2009.129 ms  phase     the healed nodes answered the test command; they must now reach the same state
  2020.194 ms  n3        from n1: heartbeat: term 1, after 7 (term 1), commit 7 -&gt; committed up to 7
  2020.194 ms  phase     the healed nodes have the same state; they must now keep their leader
  2220.849 ms  n1        from n3: read index request -&gt; answers n3: index 7
  2240.715 ms  n1        from n3: append reply: term 1, log matches up to 7 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 7
  3295.394 ms  phase     the leader has stayed; every healed member must now serve clients
  3295.394 ms  client 2  asks n1: increment liveness by 1 (key 179d)
  3297.394 ms            ... 2 more like those above
  3299.025 ms  n1        from n3: append reply: term 1, log matches up to 8 -&gt; committed up to 8; answers client 2: 2 for 'increment liveness by 1 (key 179d)'
  3300.025 ms  client 2  from n1: answer: 2 for 'increment liveness by 1 (key 179d)'
  3300.025 ms  client 2  asks n1: get c2
  3300.819 ms  n3        from n1: heartbeat: term 1, after 8 (term 1), commit 8 -&gt; committed up to 8

oracle:    hang
rule:      a run ends within its event budget
violation: the run has too many events
details:   the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
to repeat the shrunken run: tallysim explain hangs/story-3.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
