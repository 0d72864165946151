<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" skipped="0" time="0.014">
<testsuite name="tallysim --level node --set event_count_max=1000" tests="1" failures="1" errors="0" skipped="0" time="0.014">
<testcase classname="tallysim --level node --set event_count_max=1000: violations" name="hang: the run has too many events" time="0">
<failure message="the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N">4 of 4 runs failed in this way.
seed 1: the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
replay: tallysim run --seed 1 --level node --set event_count_max=1000

the story of seed 1, shrunken: hang: the run has too many events
Trace lines that led to the violation (61 of 61).
These 61 lines are folded into 59: &quot;...&quot; stands for repeated or less important lines. --all unfolds them.
     0.000 ms  n1        starts -&gt; has read its disk: term 0, log ends at 0
     0.000 ms  n2        starts -&gt; has read its disk: term 0, log ends at 0
     0.000 ms  n3        starts -&gt; has read its disk: term 0, log ends at 0
   214.757 ms  n1        its timer went off -&gt; has not heard from a leader: asks for pre-votes for term 1
   215.706 ms  n2        from n1: pre-vote request: term 1, log ends at 0 (term 0) -&gt; pre-vote for n1 granted for term 1 (this node's log ends at 0, term 0)
   215.735 ms  n3        from n1: pre-vote request: term 1, log ends at 0 (term 0) -&gt; pre-vote for n1 granted for term 1 (this node's log ends at 0, term 0)
   216.012 ms  n1        from n3: pre-vote granted: term 1 -&gt; has pre-votes from a quorum: campaigns in term 1
   216.640 ms  n1        from n2: pre-vote granted: term 1 -&gt; ignores a vote reply from n2 for term 1: that election is over (this node is in term 1)
   217.994 ms  n2        from n1: vote request: term 1, log ends at 0 (term 0) -&gt; learns of term 1 from n1: leaves term 0 and is now a follower; vote for n1 granted in term 1 (this node's log ends at 0, term 0)
   218.030 ms  n3        from n1: vote request: term 1, log ends at 0 (term 0) -&gt; learns of term 1 from n1: leaves term 0 and is now a follower; vote for n1 granted in term 1 (this node's log ends at 0, term 0)
   220.820 ms  n1        from n3: vote granted: term 1 -&gt; elected leader of term 1, log ends at 0
   221.062 ms  n2        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; follows n1, leader of term 1; appended entry 1 from n1
   221.375 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; n2 matches up to 0: starts pipelining entries; a quorum confirms its leadership: 1 read may use the state after entry 1
   221.388 ms  n3        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; follows n1, leader of term 1; appended entry 1 from n1
   221.601 ms  n1        from n2: vote granted: term 1 -&gt; ignores a vote reply from n2 for term 1: that election is over (this node is in term 1)
   221.622 ms  n1        from n3: append reply: term 1, log matches up to 0 -&gt; n3 matches up to 0: starts pipelining entries
   221.732 ms  n2        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; nothing new from n1: already has all entries up to 1
   221.994 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 1
   222.199 ms  n3        from n1: append: term 1, entries 1..1 after 0 (term 0), commit 0 -&gt; nothing new from n1: already has all entries up to 1
   222.252 ms  n1        from n2: append reply: term 1, log matches up to 0 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 1
   222.938 ms  n1        a disk call completed -&gt; committed up to 1; answers n2: index 1 for 'read index request'; answers n3: index 1 for 'read index request'
   223.269 ms  n2        its timer went off + from n1: answer: index 1 for 'read index request' -&gt; committed up to 1
   223.416 ms  n3        from n1: answer: index 1 for 'read index request' -&gt; committed up to 1
  1000.000 ms  phase     the liveness phase begins with the healed nodes n1, n3 (all others are frozen)
  1000.000 ms  phase     client 0 sends a test command
  1000.000 ms  client 0  asks n1: open a session
  1000.969 ms  n1        from client 0: open a session -&gt; proposes entry 2
  1001.449 ms  n3        from n1: append: term 1, entries 2..2 after 1 (term 1), commit 1 -&gt; appended entry 2 from n1
  1002.891 ms  n1        from n3: append reply: term 1, log matches up to 2 -&gt; committed up to 2; answers client 0: index 2 for 'open a session'
  1003.275 ms  client 0  from n1: answer: index 2 for 'open a session'
  1003.275 ms  client 0  asks n1: increment liveness by 1 (session 2, sequence 1)
  1004.254 ms  n1        from client 0: increment liveness by 1 (session 2, sequence 1) -&gt; proposes entry 3
  1004.462 ms  n3        from n1: append: term 1, entries 3..3 after 2 (term 1), commit 2 -&gt; appended entry 3 from n1; committed up to 2
  1007.702 ms  n1        a disk call completed -&gt; committed up to 3; answers client 0: 1 for 'increment liveness by 1 (session 2, sequence 1)'
  1008.375 ms  client 0  from n1: answer: 1 for 'increment liveness by 1 (session 2, sequence 1)'
  1008.375 ms  phase     the healed nodes answered the test command; they must now reach the same state
  1021.625 ms  n3        from n1: heartbeat: term 1, after 3 (term 1), commit 3 -&gt; committed up to 3
  1021.625 ms  phase     the healed nodes have the same state; they must now keep their leader
  2222.083 ms  n1        from n3: read index request -&gt; answers n3: index 3
  2222.841 ms  n1        from n3: append reply: term 1, log matches up to 3 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 3
  2305.025 ms  phase     the leader has stayed; every healed member must now serve clients
  2305.025 ms  client 0  asks n1: increment liveness by 1 (key e1b8)
  2307.025 ms            ... 2 more like those above
  2309.247 ms  n1        from n3: append reply: term 1, log matches up to 4 -&gt; committed up to 4; answers client 0: 2 for 'increment liveness by 1 (key e1b8)'
  2310.247 ms  client 0  from n1: answer: 2 for 'increment liveness by 1 (key e1b8)'
  2310.247 ms  client 0  asks n1: get c0
  2312.247 ms  n3        from n1: heartbeat: term 1, after 4 (term 1), commit 4 -&gt; committed up to 4
  2313.247 ms  n1        from n3: append reply: term 1, log matches up to 4 -&gt; a quorum confirms its leadership: 1 read may use the state after entry 4; answers client 0: 0 for 'get c0', from its state after entry 4
  2314.247 ms  client 0  from n1: answer: 0 for 'get c0'
  2314.247 ms  client 0  asks n3: increment liveness by 1 (key b405)
  2315.247 ms  n3        from client 0: increment liveness by 1 (key b405) -&gt; forwards a request to n1
  2317.247 ms            ... 2 more like those above
  2321.531 ms  n1        from n3: append reply: term 1, log matches up to 5 -&gt; committed up to 5; answers n3: 3 for 'increment liveness by 1 (key b405)'
  2322.531 ms  n3        from n1: answer: 3 for 'increment liveness by 1 (key b405)' -&gt; answers client 0: 3
  2323.531 ms  client 0  from n3: answer: 3 for 'increment liveness by 1 (key b405)'
  2323.531 ms  client 0  asks n3: get c1
  2325.531 ms  n1        from n3: read index request -&gt; answers n3: index 5
  2326.531 ms  n3        from n1: answer: index 5 for 'read index request' -&gt; committed up to 5; answers client 0: 0 for 'get c1', from its state after entry 5
  2327.531 ms  client 0  from n3: answer: 0 for 'get c1'

oracle:    hang
rule:      a run ends within its event budget
violation: the run has too many events
details:   the run has not ended after 1000 events; if it is just long and not stuck, raise the limit with --set event_count_max=N
to repeat the shrunken run: tallysim explain hangs/story-1.txtpb
</failure>
</testcase>
</testsuite>
</testsuites>
