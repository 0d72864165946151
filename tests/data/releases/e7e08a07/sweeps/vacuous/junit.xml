<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim --level node --set workload.clients=0" tests="1" failures="0" errors="1" time="0.010">
<testsuite name="tallysim --level node --set workload.clients=0" tests="1" failures="0" errors="1" skipped="0" time="0.010">
<testcase classname="tallysim --level node --set workload.clients=0: inconclusive" name="vacuous runs" time="0">
<error message="the clients received too few answers to check">4 of 4 runs had the verdict vacuous, which says nothing about the system.
seed 3: the clients received too few answers to check
replay: tallysim run --seed 3 --level node --set workload.clients=0
</error>
</testcase>
</testsuite>
</testsuites>
