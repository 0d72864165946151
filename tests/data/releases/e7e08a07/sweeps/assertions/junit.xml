<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --cluster forgetful/cluster.txtpb" tests="4" failures="1" errors="0" time="0.347">
<testsuite name="tallysim --cluster forgetful/cluster.txtpb" tests="4" failures="1" errors="0" skipped="1" time="0.347">
<testcase classname="tallysim --cluster forgetful/cluster.txtpb: properties" name="always: data &lt;stays&gt; ]]&gt;" time="0">
<failure message="n1: always 'data &lt;stays&gt; ]]&gt;' is false">3 of 12 runs failed in this way.
seed 8: n1: always 'data &lt;stays&gt; ]]&gt;' is false
replay: tallysim run --seed 8 --cluster forgetful/cluster.txtpb

the story of seed 8, shrunk: assertion: data &lt;stays&gt; ]]&gt;
   120.000 ms  fault 1:  n1 loses power for 1 ms
   120.000 ms  n1        the power loss takes 5 unsynced bytes of /data/file
   121.000 ms  n1        restarts
   121.000 ms  n1        | error: ]]&gt; &lt;b a=&quot;1&quot;&gt;&amp;amp; \x1b[31m \x01 \xff \xef\xbf\xbe ä
   121.200 ms  n1        always 'data &lt;stays&gt; ]]&gt;' is false
   121.200 ms  n1        its timer went off -&gt; nothing to report
  n1: always 'data &lt;stays&gt; ]]&gt;' is false
to repeat the shrunk run: tallysim explain assertions/story-8.txtpb --cluster forgetful/cluster.txtpb
</failure>
</testcase>
<testcase classname="tallysim --cluster forgetful/cluster.txtpb: properties" name="always: it starts" time="0">
<system-out>true in 12 runs, false in 0
</system-out>
</testcase>
<testcase classname="tallysim --cluster forgetful/cluster.txtpb: properties" name="sometimes: pigs fly" time="0">
<skipped message="untested: it was never true">true in 0 runs, false in 12
</skipped>
</testcase>
<testcase classname="tallysim --cluster forgetful/cluster.txtpb: sweep" name="the sweep is complete" time="0">
<system-out>12 seeds: 9 ok, 3 violations, 0 vacuous, 0 undecided
1 of 4 steps met a fault: crash 25 %
steps that met none: create file; print error a &amp;amp; write file
property       runs true  runs false  assertion
failed                 0           3  always: data &lt;stays&gt; ]]&gt;
untested               0          12  sometimes: pigs fly
held                  12           0  always: it starts
</system-out>
</testcase>
</testsuite>
</testsuites>
