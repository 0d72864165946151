<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim" tests="1" failures="0" errors="0" skipped="0" time="0.199">
<testsuite name="tallysim" tests="1" failures="0" errors="0" skipped="0" time="0.199">
<testcase classname="tallysim: sweep" name="the sweep is complete" time="0">
<system-out>4 seeds: 4 ok, 0 violations, 0 vacuous, 0 undecided
5,098 answers were checked for safety; 256 of them, in the last phase, also had to succeed
declined or excused: lost_write_declined 1
not tested, because it happened in no run: change_abandoned, change_committed, change_rolled_back, commands_share_entry, commit_waits_for_lease, fault_bit_rot, fault_bridge, fault_change_members, fault_crash_all, fault_flap, fault_idle, fault_lost_write, fault_new_disk, fault_old_copy, fault_one_way, fault_ring, fault_take_snapshot, fault_wipe, follower_lost_entries, members_change_begun, members_change_refused, members_changed, pre_vote_refused_voting, rejected_bounds, reply_before_damage, request_refused_disk_full, request_refused_not_updated, request_refused_replies_full, sequence_reused, session_table_full, snapshot_failed, snapshot_unreadable, stale_sequence_refused, stepped_down_removed, stepped_down_slow_disk, transfer_ignored, transfer_refused, vote_granted_again, vote_refused_leader_alive, vote_refused_stale_term, waits_without_vote
</system-out>
</testcase>
</testsuite>
</testsuites>
