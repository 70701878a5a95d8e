# Alerts for a Raft node, generated from the declaration of `tachometer::catalogue::raft`. Evaluate them in the
# process with `tachometer::rules`, or in a Prometheus that scrapes the nodes. `RaftDataStale` needs a scrape interval
# below 10 s, and `RaftCommitsStalled` one below 15 s. The thresholds suit a cluster at one site whose elections take
# less than a second; adapt them to yours.
groups:
- name: raft
  rules:
  - record: raft:commit_latency_seconds:p99
    expr: 'histogram_quantile(0.99, rate(raft_commit_latency_seconds[1m])) or histogram_quantile(0.99, rate(raft_commit_latency_seconds_bucket[1m]))'
  - record: raft:leader_changes:increase5m
    expr: '(max_over_time(raft_leader_changes_total[5m]) - min_over_time(raft_leader_changes_total[5m]) unless resets(raft_leader_changes_total[5m]) > 0) or increase(raft_leader_changes_total[5m])'
  - record: raft:rpc_errors:ratio1m
    expr: 'sum without (rpc, result) (rate(raft_rpc_requests_total{result="error"}[1m])) / sum without (rpc, result) (rate(raft_rpc_requests_total[1m]))'
  - alert: RaftDataStale
    expr: '(time() - timestamp(raft_commit_index)) > 10'
    labels:
      component: metrics
      severity: warning
    annotations:
      action: 'Check that the process is running and its engine is taking snapshots.'
      description: 'The last sample is {{ $value | humanizeDuration }} old; other alerts cannot be trusted.'
      summary: 'Raft metrics are stale'
  - alert: RaftDataAbsent
    expr: 'absent(raft_commit_index)'
    for: 10s
    labels:
      component: metrics
      severity: critical
    annotations:
      action: 'Check that the process is running and reachable.'
      description: 'This node''s commit index has no current or recent sample, so no other alert can fire.'
      summary: 'Raft metrics are missing'
  - alert: RaftCommitsStalled
    expr: 'raft_last_log_index - raft_commit_index > 0 and changes(raft_commit_index[15s]) == 0 unless raft_member == 0 unless raft_serving != 0 unless (raft_member and raft_isr_size == 0 and raft_current_leader >= 0) unless ignoring (instance, exported_instance, pod, host, rack, zone, replica, node_id, node) (raft_serving == 1 or raft:group_served:info or raft_serving{remainder!=""})'
    for: 10s
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check that a quorum of nodes is running, and that they can reach each other.'
      description: '{{ $value | humanize }} entries are waiting in the log, and the commit index is not advancing.'
      summary: 'Raft commits have stalled'
  - alert: RaftNoLeader
    expr: 'raft_current_leader < 0 and raft_running == 1 unless raft_member == 0 unless raft_serving != 0 unless ignoring (instance, exported_instance, pod, host, rack, zone, replica, node_id, node) (raft_serving == 1 or raft:group_served:info or raft_serving{remainder!=""})'
    for: 5s
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check that this node can reach its peers, and that a quorum of them is running.'
      description: 'This node has had no leader for 5 s. If the other nodes have one, this node is isolated; otherwise nothing can be committed.'
      summary: 'The node has no Raft leader'
  - alert: RaftFollowerLagEntries
    expr: 'raft_follower_lag_entries > 10000'
    for: 10s
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check the follower''s disk and load, and the network path to it.'
      description: 'Follower {{ $labels.follower }} has been {{ $value | humanize }} entries behind for 10 s.'
      summary: 'Raft follower {{ $labels.follower }} is lagging'
  - alert: RaftFollowerLag
    expr: 'raft_follower_lag_seconds > 1'
    for: 10s
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check the follower''s disk and load, and the network path to it.'
      description: 'Follower {{ $labels.follower }} has lagged for 10 s, by {{ $value | humanizeDuration }}.'
      summary: 'Raft follower {{ $labels.follower }} is lagging'
  - alert: RaftLeaderFlapping
    expr: 'round(raft:leader_changes:increase5m{remainder=""}) > 3'
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check for lost heartbeats, slow disks, and election timeouts that are too short.'
      description: '{{ $value | printf "%.0f" }} leader changes in the last 5 minutes.'
      summary: 'The Raft leader changes often'
  - alert: RaftCommitLatencyHigh
    expr: '(histogram_quantile(0.99, rate(raft_commit_latency_seconds[15s])) or histogram_quantile(0.99, rate(raft_commit_latency_seconds_bucket[15s])) or raft:commit_latency_seconds:p99) > 0.25'
    for: 30s
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check whether log appends, RPCs to peers or the state machine are slow. The command tacho slowest shows the stages of slow writes.'
      description: 'The 99th percentile of commit latency has been high for 30 s: {{ $value | humanizeDuration }}.{{ $of := "" }}{{ range $name, $text := $labels }}{{ if ne $name "__name__" }}{{ $of = printf "%s%s=%q," $of $name $text }}{{ end }}{{ end }}{{ with printf "topk(1, (rate(raft_slowest_write_stage_seconds_total{%s}[1m]) or irate(raft_slowest_write_stage_seconds_total{%s}[15m])) > 0)" $of $of | query }} The slowest writes spent the most time in {{ . | first | label "stage" }}.{{ end }}'
      summary: 'Raft commits are slow'
  - alert: RaftRpcErrors
    expr: 'raft:rpc_errors:ratio1m > 0.05 and ignoring (rpc, result) raft_rpc_requests_total{result="error"} unless sum without (rpc, result) (increase(raft_rpc_requests_total{result="error"}[4s])) <= 0.025 * sum without (rpc, result) (increase(raft_rpc_requests_total[4s]))'
    for: 15s
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check that the peer is running and reachable.'
      description: '{{ $value | humanizePercentage }} of RPCs to {{ $labels.peer }} failed in the last minute.'
      summary: 'RPCs to Raft peer {{ $labels.peer }} are failing'
