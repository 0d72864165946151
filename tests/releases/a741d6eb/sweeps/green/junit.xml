<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim" tests="1" failures="0" errors="0" time="0.759">
<testsuite name="tallysim" tests="1" failures="0" errors="0" skipped="0" time="0.759">
<testcase classname="tallysim: sweep" name="the sweep is complete" time="0">
<system-out>4 seeds: 4 ok, 0 violations, 0 vacuous, 0 undecided
5,601 answers were checked for safety; 280 of them, in the last phase, also had to succeed
9 of 80 steps met a fault: ask 1 %, crash 2 %, crash_point 3 %, idle 2 %, pause 2 %, transfer 1 %
steps that met none: append_refused_stale_term; append_refused_term_differs; append_reply_ignored_stale; became_candidate; became_leader; candidate_yields; command_refused; commit_waits_for_own_term; committed; create snapshot.new; disk_full; disk_has_room; election_timeout; entries_already_held; entries_appended; feature_level_raised; follower_full; forward_answer_late; forwards_given_up; higher_term_seen; and 51 more, which --json lists
declined or excused: lost_write_declined 1
not tested, because it happened in no run: change_abandoned, change_committed, change_rolled_back, commands_share_entry, commit_waits_for_lease, disk_error, entries_not_taken, fault_bit_rot, fault_bridge, fault_change_members, fault_crash_all, fault_flap, fault_kill, fault_lost_write, fault_new_disk, fault_old_copy, fault_one_way, fault_read_error, fault_ring, fault_sync_fails, fault_wipe, follower_damaged, follower_lost_entries, follower_repair_index, follower_whole, members_change_begun, members_change_refused, members_changed, pre_vote_refused_voting, recovered_torn_tail, rejected_bounds, repair_begun, repair_complete, repair_index_known, repair_waits, reply_before_damage, request_refused_disk_full, request_refused_followers_full, request_refused_not_updated, request_refused_replies_full, sequence_reused, session_table_full, snapshot_failed, snapshot_unreadable, stale_sequence_refused, stepped_down_removed, stepped_down_slow_disk, transfer_ignored, transfer_refused, vote_granted_again, vote_refused_damaged, vote_refused_leader_alive, vote_refused_stale_term, waits_without_vote
</system-out>
</testcase>
</testsuite>
</testsuites>
