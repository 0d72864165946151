<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --cluster forgetful/cluster.txtpb" tests="4" failures="1" errors="0" time="1.708">
<testsuite name="tallysim --cluster forgetful/cluster.txtpb" tests="4" failures="1" errors="0" skipped="1" time="1.708">
<testcase classname="tallysim --cluster forgetful/cluster.txtpb: properties" name="always: data &lt;stays&gt; ]]&gt;" time="0">
<failure message="n1: always 'data &lt;stays&gt; ]]&gt;' is false">1 of 12 runs failed in this way.
seed 4: n1: always 'data &lt;stays&gt; ]]&gt;' is false
replay: tallysim run --seed 4 --cluster forgetful/cluster.txtpb

the story of seed 4, shrunken: assertion: data &lt;stays&gt; ]]&gt;
9 of the 10 lines up to the violation (--all shows all). The programs have printed those with '|'.
     0.000 ms  n1        starts -&gt; runs /usr/bin/bash
   110.000 ms  phase     the cluster is ready; faults and operations count from here
   120.000 ms  fault     fault 1: crash n1 for 10 ms
   120.000 ms  n1        the power loss takes 5 unsynced bytes of /data/file, beginning at offset 0: &quot;data\n&quot;
   130.000 ms  fault     ends: fault 1: crash n1 for 10 ms
   130.000 ms  n1        starts -&gt; runs /usr/bin/bash
   130.000 ms  n1        | error: ]]&gt; &lt;b a=&quot;1&quot;&gt;&amp;amp; \x1b[31m \x01 \xff \xef\xbf\xbe ä
   130.200 ms  n1        always 'data &lt;stays&gt; ]]&gt;' is false
   130.200 ms  n1        its timer went off -&gt; nothing to report

oracle:    assertion
rule:      what the programs assert in the format of Antithesis is never false
violation: data &lt;stays&gt; ]]&gt;
details:   n1: always 'data &lt;stays&gt; ]]&gt;' is false
to repeat the shrunken run: tallysim explain assertions/story-4.txtpb --cluster forgetful/cluster.txtpb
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
<system-out>12 seeds: 11 ok, 1 violation, 0 vacuous, 0 undecided
1 of 4 steps met a fault: crash 25 %
steps that met none: create file; print error a &amp;amp; write file
property       runs true  runs false  assertion
failed                 0           1  always: data &lt;stays&gt; ]]&gt;
untested               0          12  sometimes: pigs fly
held                  12           0  always: it starts
</system-out>
</testcase>
</testsuite>
</testsuites>
