<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="tallysim" tests="1" failures="0" errors="0" time="0.027">
<testsuite name="tallysim" tests="1" failures="0" errors="0" skipped="0" time="0.027">
<testcase classname="tallysim: sweep" name="the sweep is complete" time="0">
<system-out>4 seeds: 4 ok, 0 violations, 0 vacuous, 0 undecided
2,650 answers were checked; 128 came after the recovery, when no request may fail
10 of 90 steps met a fault: ask 1 %, crash 2 %, crash_point 3 %, idle 2 %, isolate_leader 1 %, kill 1 %, pause 2 %
steps that met none: append_refused_log_short; append_refused_stale_term; append_reply_ignored_stale; became_candidate; became_leader; candidate_yields; command_refused; commit_waits_for_own_term; committed; create bookmark-#; disk_full; disk_has_room; election_timeout; entries_already_held; entries_appended; feature_level_raised; follower_damaged; follower_full; follower_repair_index; follower_whole; and 60 more, which --json lists
declined or excused: lost_write_declined 2
not tested, because it happened in no run: append_refused_term_differs, change_abandoned, change_committed, change_rolled_back, commands_share_entry, commit_waits_for_lease, disk_error, entries_not_taken, fault_bit_rot, fault_bridge, fault_change_members, fault_clock_jump, fault_crash_all, fault_flap, fault_lost_write, fault_new_disk, fault_one_way, fault_ring, fault_sync_fails, fault_wipe, follower_lost_entries, members_change_begun, members_change_refused, members_changed, pre_vote_refused_voting, rejected_bounds, request_refused_disk_full, request_refused_followers_full, request_refused_not_updated, request_refused_replies_full, sequence_reused, session_table_full, snapshot_abandoned, snapshot_failed, snapshot_piece_not_wanted, snapshot_resumed, snapshot_unreadable, stale_sequence_refused, stepped_down_no_commit, stepped_down_removed, transfer_ignored, transfer_refused, vote_granted_again, vote_refused_leader_alive, vote_refused_stale_term, waits_without_vote
</system-out>
</testcase>
</testsuite>
</testsuites>
