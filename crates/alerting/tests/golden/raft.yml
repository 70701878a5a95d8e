groups:
- name: alerts
  rules:
  - alert: ConsensusBlockTimeHigh
    expr: '(histogram_quantile(0.99, rate(raft_commit_latency_seconds[1m])) or histogram_quantile(0.99, rate(raft_commit_latency_seconds_bucket[1m]))) > 0.25'
    for: 10s
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check for view changes, slow peers and slow disks.'
      description: 'The 99th percentile of commit latency is {{ $value | humanizeDuration }}.'
      summary: 'Blocks are committed too slowly'
  - alert: ConsensusViewChangesFrequent
    expr: 'rate(raft_leader_changes_total[5m]) > 0.02'
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check for unresponsive leaders and for timeouts that are too short.'
      description: '{{ $value | printf "%.3g" }} view or leader changes per second over the last 5 minutes.'
      summary: 'Frequent view changes'
  - alert: ConsensusThroughputLow
    expr: '(rate(raft_entries_committed_total[1m]) and raft_entries_committed_total offset 1m) < 100'
    for: 30s
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check that clients are still sending requests, then check latencies and view changes.'
      description: '{{ $value | printf "%.2f" }} commits per second over the last minute.'
      summary: 'Throughput is low'
  - alert: NetworkPeerDisconnects
    expr: 'sum without (rpc, error) (rate(raft_rpc_errors_total{error=~"connection_refused|network"}[5m])) > 0.1'
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the network between the nodes, and whether peers are restarting.'
      description: '{{ $value | printf "%.3g" }} connections per second were lost over the last 5 minutes.'
      summary: 'Peers disconnect often'
  - alert: NetworkMessageLoss
    expr: '(sum without (rpc, result) (rate(raft_rpc_requests_total{result="error"}[1m])) / sum without (rpc, result) (rate(raft_rpc_requests_total[1m]))) > 0.05'
    for: 15s
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the network between the nodes and the length of the message queues.'
      description: '{{ $value | humanizePercentage }} of messages are not delivered.'
      summary: 'Messages are being lost'
  - alert: NetworkLatencyHigh
    expr: '(histogram_quantile(0.99, rate(raft_rpc_duration_seconds{rpc="append_entries"}[1m])) or histogram_quantile(0.99, rate(raft_rpc_duration_seconds_bucket{rpc="append_entries"}[1m]))) > 0.5'
    for: 30s
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the network between the nodes and the load of the peers.'
      description: 'The 99th percentile of peer latency is {{ $value | humanizeDuration }}.'
      summary: 'Peers respond slowly'
  - alert: NodeCpuHigh
    expr: '(node_cpu_usage <= 1 unless node_memory_usage > 1 or node_cpu_usage / 100 <= 1) > 0.9'
    for: 1m
    labels:
      component: host
      severity: warning
    annotations:
      action: 'Find the process that uses the most.'
      description: '{{ $value | humanizePercentage }} of the host''s CPU is in use.'
      summary: 'High CPU usage on the host'
  - alert: NodeMemoryHigh
    expr: '(node_memory_usage <= 1 unless node_memory_usage > 1 or node_memory_usage / 100 <= 1) > 0.9'
    for: 1m
    labels:
      component: host
      severity: warning
    annotations:
      action: 'Find the process that uses the most.'
      description: '{{ $value | humanizePercentage }} of the host''s memory is in use.'
      summary: 'High memory usage on the host'
  - alert: NodeDiskFull
    expr: '(node_disk_usage <= 1 unless node_memory_usage > 1 or node_disk_usage / 100 <= 1) > 0.85'
    for: 1m
    labels:
      component: storage
      severity: critical
    annotations:
      action: 'Find what uses the space, and free some.'
      description: '{{ $value | humanizePercentage }} of the host''s disk is in use.'
      summary: 'High disk usage on the host'
  - alert: ConsensusLivenessTimeouts
    expr: 'round((raft_elections_total{result="lost"} unless raft_elections_total{result="lost"} offset 5m) or ((raft_elections_total{result="lost"} - (raft_elections_total{result="lost"} offset 5m) * ((raft_elections_total{result="lost"} offset 5m) <= bool min_over_time(raft_elections_total{result="lost"}[5m])) or raft_elections_total{result="lost"} + 0 <= increase(raft_elections_total{result="lost"}[5m]) or raft_elections_total{result="lost"} - min_over_time(raft_elections_total{result="lost"}[5m])) unless resets(raft_elections_total{result="lost"}[5m]) > 0 or floor(increase(raft_elections_total{result="lost"}[5m]) + 0.000001) <= (count_over_time(raft_elections_total{result="lost"}[5m]) + 1.2) / 2.2) or increase(raft_elections_total{result="lost"}[5m])) > 10'
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check that enough validators are running and can reach each other.'
      description: '{{ $value }} timeouts in the last 5 minutes.'
      summary: 'Repeated liveness timeouts'
  - alert: MetricsStale
    expr: 'absent_over_time(raft_commit_index[10s])'
    labels:
      component: metrics
      severity: critical
    annotations:
      action: 'Check that the process is running, and check tachometer_callback_panics_total.'
      description: 'raft_commit_index has had no new sample for 10s, so other alerts are based on old data.'
      summary: 'The metrics are stale'
