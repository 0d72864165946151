<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim" tests="1" failures="0" errors="0" time="0.581">
<testsuite name="tallysim" tests="1" failures="0" errors="0" skipped="0" time="0.581">
<testcase classname="tallysim: sweep" name="the sweep is complete" time="0">
<system-out>4 seeds: 4 ok, 0 violations, 0 vacuous, 0 undecided
6,172 answers were checked for safety; 239 of them, in the last phase, also had to succeed
6 of 92 steps met a fault: crash 1 %, crash_point 2 %, idle 2 %, pause 1 %, transfer 1 %
steps that met none: append_refused_stale_term; append_refused_term_differs; append_reply_ignored_stale; became_candidate; became_leader; candidate_yields; command_refused; commit_waits_for_own_term; committed; create bookmark-#; disk_full; disk_has_room; election_timeout; entries_already_held; entries_appended; feature_level_raised; follower_damaged; follower_full; follower_repair_index; follower_whole; and 66 more, which --json lists
declined or excused: lost_write_declined 1
not tested, because it happened in no run: change_abandoned, change_committed, change_rolled_back, commands_share_entry, commit_waits_for_lease, disk_error, entries_not_taken, fault_ask, fault_bit_rot, fault_bridge, fault_change_members, fault_crash_all, fault_flap, fault_kill, fault_lost_write, fault_new_disk, fault_old_copy, fault_one_way, fault_read_error, fault_ring, fault_sync_fails, fault_wipe, follower_lost_entries, members_change_begun, members_change_refused, members_changed, pre_vote_refused_voting, recovered_torn_tail, rejected_bounds, request_refused_followers_full, request_refused_not_updated, request_refused_replies_full, sequence_reused, session_table_full, snapshot_piece_not_wanted, snapshot_unreadable, stale_sequence_refused, stepped_down_no_quorum, stepped_down_removed, stepped_down_slow_disk, transfer_ignored, transfer_refused, vote_granted_again, vote_refused_stale_term, waits_without_vote
</system-out>
</testcase>
</testsuite>
</testsuites>
