# Alert rules for Prometheus. The section "Monitor the cluster" in docs/counter/operations.md says
# how to use them.
#
# The rules expect one scrape job for each cluster. The name of the job must begin with "tally". Each
# alert says what it means, and what you can do.
groups:
  - name: tally
    rules:
      # ---- Critical: the cluster does not count. Somebody should act at once. ----

      - alert: TallyNoLeader
        expr: sum by (job, group) (tally_role{job=~"tally.*", role="leader"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: >-
            What it means: the cluster neither counts nor answers reads, because the running nodes
            cannot elect a leader. Usually too many nodes are down, or the network between them is
            interrupted.
            What to do: run 'tallyctl status', and start the nodes that it calls unreachable. If all
            nodes are running, check whether they can reach each other.

      - alert: TallyMajorityDown
        expr: >-
          count by (job) (up{job=~"tally.*"} == 0) >= 0.5 * count by (job) (up{job=~"tally.*"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} are down"
          description: >-
            What it means: the cluster does not count, because this needs a majority of the nodes.
            What to do: start the nodes again. Increments that were acknowledged are not lost, as
            long as the disks of a majority survive. If a disk is lost, replace its node when the
            cluster counts again: see "Replace, add and remove nodes" in docs/counter/operations.md.
            If so many disks are destroyed that no majority can come back, see "When a majority is
            lost for good" in docs/counter/troubleshooting.md.

      - alert: TallyAllDisksFull
        expr: max by (job) (tally_quorum_full{job=~"tally.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses increments, because the disks of a majority are full"
          description: >-
            What it means: the cluster still answers reads, but it cannot store new increments.
            What to do: free disk space. 'tallyctl status' says how many bytes each node needs. The
            nodes then store increments again, without a restart.

      - alert: TallyStatesDiffer
        expr: tally_peer_differs_at{job=~"tally.*"} > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.instance }} and node {{ $labels.peer }} have different states after entry
            {{ $value | printf "%.0f" }}
          description: >-
            What it means: the nodes have applied the same log with different results, so some answers
            may have been wrong. A node that differs from a majority no longer answers from its own state.
            What to do: run 'tallyctl status', and delete nothing yet. See "When the states of nodes
            differ" in docs/counter/troubleshooting.md.

      # ---- Warning: the cluster counts, but it may not survive the next failure. ----

      - alert: TallyNodeDown
        expr: up{job=~"tally.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.instance }} of {{ $labels.job }} is down"
          description: >-
            What it means: the cluster goes on counting, but it now survives fewer failures.
            What to do: read the last lines that the node has written to stderr, and start it again. If
            its disk is lost, put another node in its place with 'tallyctl members replace'.

      - alert: TallyDiskHangs
        expr: tally_disk_stalled_seconds{job=~"tally.*"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the disk of node {{ $labels.instance }} does not finish its writes"
          description: >-
            What it means: the node stores no new increments, and does not count towards a majority.
            What to do: check the disk, and stop no other node meanwhile.

      - alert: TallyDiskFull
        expr: tally_disk_full{job=~"tally.*"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the disk of node {{ $labels.instance }} is full"
          description: >-
            What it means: the node stores no new increments. The cluster goes on counting as long as a
            majority of the nodes has free disk space.
            What to do: free disk space. 'tallyctl status' says how many bytes the node needs.

      - alert: TallyCertificateExpires
        expr: tally_certificate_expiry_timestamp_seconds{job=~"tally.*"} - time() < 14 * 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "the certificate of node {{ $labels.instance }} expires within 14 days"
          description: >-
            What it means: when the node's certificate or one that signs it has expired, no client and no
            other node can connect.
            What to do: renew the certificates, and send SIGHUP to the node. If your certificates are
            valid for less than a month, lower the limit in this rule.

      - alert: TallyDiskFillsUp
        expr: predict_linear(tally_disk_free_bytes{job=~"tally.*"}[6h], 24 * 3600) < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the disk of node {{ $labels.instance }} will be full within a day"
          description: >-
            What it means: if the free disk space goes on shrinking as in the last six hours, it is used
            up in less than 24 hours.
            What to do: find out which files grow. Tally itself needs little more than the size of a
            snapshot and of the log that it keeps (--snapshot-log-bytes and --kept-log-bytes).

      - alert: TallyDamagedData
        expr: tally_repairing{job=~"tally.*"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the data of node {{ $labels.instance }} is damaged, and not repaired yet"
          description: >-
            What it means: the node has found damaged files, and gets the lost data from the other nodes.
            Until this is done, it does not vote. Usually this takes less than a minute.
            What to do: check the disk of the node. Start all other nodes, because some repairs need all
            of them. 'tallyctl status' names the damaged file.

      - alert: TallyNodeBehind
        expr: >-
          max by (job, group) (tally_index{job=~"tally.*", what="commit"})
          - on (job, group) group_right () tally_index{job=~"tally.*", what="applied"} > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.instance }} is {{ $value }} log entries behind"
          description: >-
            What it means: the node does not keep up with the others. If the leader fails, this node
            cannot replace it soon.
            What to do: compare the node's disk and network with those of the other nodes. The
            column "replication" of 'tallyctl status' shows how the leader sends the log to this
            node.

      - alert: TallyManyElections
        expr: max by (job) (delta(tally_term{job=~"tally.*"}[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has often changed its leader in the last 15 minutes"
          description: >-
            What it means: the cluster stops for a moment at each election. The usual causes are a slow
            disk, a slow network, or a computer that is overloaded.
            What to do: look for the cause in the dashboard. If the network is always slow, for example
            between two continents, give all nodes a longer --election-timeout-ms.

      - alert: TallyDiskSlow
        expr: quantile_over_time(0.5, tally_sync_seconds{job=~"tally.*"}[5m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a write and its sync take {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: >-
            What it means: the disk is slow, or at the limit of its throughput. If most nodes have such
            disks, writes and elections take longer.
            What to do: check whether the disk has run out of credits, and what else uses it.

      - alert: TallyOverloaded
        expr: >-
          avg_over_time(tally_commit_seconds{job=~"tally.*"}[5m])
          and avg_over_time(tally_overloaded{job=~"tally.*"}[5m]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded; a commit takes {{ $value | humanizeDuration }}"
          description: >-
            What it means: clients send more than the group can commit. The excess waits, or is refused
            as NOT_APPLIED.
            What to do: send less, or use faster disks. 'tallyctl status' names the slow ones.

      - alert: TallySlow
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (
          rate(tally_stage_seconds_bucket{job=~"tally.*", stage="replied"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "one of 100 increments in {{ $labels.job }} takes {{ $value | humanizeDuration }}"
          description: >-
            What it means: the leader needs more than half a second to store some increments on a
            majority of the nodes.
            What to do: the dashboard shows which stage takes so long. If it is "durable", the disk of
            the leader is slow. If it is "replicated", the network or the disks of the other nodes are.

      - alert: TallyRefusesRequests
        expr: >-
          sum by (job) (rate(tally_answers_total{job=~"tally.*", outcome="not_applied"}[5m]))
          > 0.05 * sum by (job) (rate(tally_answers_total{job=~"tally.*"}[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} refuses more than 5 % of the requests"
          description: >-
            What it means: clients have to repeat these requests. Usually the nodes are overloaded, or
            one of the limits for clients is reached.
            What to do: run 'tallyctl status'. It lists the limits that are almost reached. If the nodes
            are overloaded, the metric tally_waiting_requests is close to --waiting-requests-max, or
            tally_redis_shed_total rises.

      - alert: TallyLimitNear
        expr: >-
          max by (job) (tally_sessions{job=~"tally.*"} / tally_sessions_max) > 0.8
          or max by (job) (tally_keys{job=~"tally.*"} / tally_keys_max) > 0.8
          or max by (job) (tally_counters{job=~"tally.*"} / tally_counters_max) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} uses {{ $value | humanizePercentage }} of a limit"
          description: >-
            What it means: at 100 %, the cluster refuses new sessions, new keys of increments, or new
            counters.
            What to do: 'tallyctl status' says which limit it is, and which option of tallyd raises it.
            "Limit what clients can use" in docs/counter/operations.md explains the limits.

      - alert: TallyRefusesRedisWrites
        expr: >-
          sum by (job, reason) (increase(tally_redis_refused_total{job=~"tally.*",
          reason!~"busy|moved|no_leader|command"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} refuses writes of Redis clients: {{ $labels.reason }}"
          description: >-
            What it means: many libraries hide these errors, and a rate limiter then lets every
            request pass.
            What to do: a warning in the node's log has the client's address and the error.
            "Refusals that libraries hide" in docs/counter/redis.md explains the reasons.
