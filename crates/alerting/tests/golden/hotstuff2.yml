groups:
- name: alerts
  rules:
  - alert: ConsensusBlockTimeHigh
    expr: '(1 / rate(hotstuff_blocks_committed_total[1m]) and hotstuff_blocks_committed_total offset 1m) > 2'
    for: 10s
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check for view changes, slow peers and slow disks. If this block time is normal, raise alerts.max_block_time.'
      description: '{{ if gt $value 1000000.0 }}No block has been committed for a minute or more.{{ else }}The mean time between blocks is {{ $value | humanizeDuration }}.{{ end }}'
      summary: 'Blocks are committed too slowly'
  - alert: ConsensusViewChangesFrequent
    expr: 'sum without (reason) (rate(hotstuff_view_changes_total{reason!="sync"}[5m])) > 0.1'
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check for unresponsive leaders and for timeouts that are too short.'
      description: '{{ $value | printf "%.3g" }} views per second failed over the last 5 minutes.'
      summary: 'Frequent view changes'
  - alert: ConsensusThroughputLow
    expr: '(avg_over_time(hotstuff_transaction_throughput[1m]) and hotstuff_transaction_throughput offset 2m) < 100'
    for: 30s
    labels:
      component: consensus
      severity: warning
    annotations:
      action: 'Check that clients are still sending requests, then check latencies and view changes.'
      description: '{{ $value | printf "%.2f" }} commits per second over the last minute.'
      summary: 'Throughput is low'
  - alert: NetworkPeerDisconnects
    expr: 'sum without (reason) (rate(hotstuff_peer_disconnections_total[5m])) > 0.1'
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the network between the nodes, and whether peers are restarting.'
      description: '{{ $value | printf "%.3g" }} connections per second were lost over the last 5 minutes.'
      summary: 'Peers disconnect often'
  - alert: NetworkMessageLoss
    expr: '(1 - hotstuff_message_delivery_ratio) > 0.05'
    for: 15s
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the network between the nodes and the length of the message queues.'
      description: '{{ $value | humanizePercentage }} of messages are not delivered.'
      summary: 'Messages are being lost'
  - alert: NetworkLatencyHigh
    expr: '(histogram_quantile(0.99, rate(hotstuff_peer_latency_seconds[1m])) or histogram_quantile(0.99, rate(hotstuff_peer_latency_seconds_bucket[1m]))) > 0.5'
    for: 30s
    labels:
      component: network
      severity: warning
    annotations:
      action: 'Check the peer''s load and the network path to it.'
      description: 'The 99th percentile of the peer''s latency is {{ $value | humanizeDuration }}.'
      summary: 'Peer {{ $labels.peer }} responds slowly'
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
  - alert: ConsensusByzantineBehavior
    expr: 'round(sum without (kind) ((hotstuff_byzantine_behaviors_total unless hotstuff_byzantine_behaviors_total offset 5m) or ((hotstuff_byzantine_behaviors_total - (hotstuff_byzantine_behaviors_total offset 5m) * ((hotstuff_byzantine_behaviors_total offset 5m) <= bool min_over_time(hotstuff_byzantine_behaviors_total[5m])) or hotstuff_byzantine_behaviors_total + 0 <= increase(hotstuff_byzantine_behaviors_total[5m]) or hotstuff_byzantine_behaviors_total - min_over_time(hotstuff_byzantine_behaviors_total[5m])) unless resets(hotstuff_byzantine_behaviors_total[5m]) > 0 or floor(increase(hotstuff_byzantine_behaviors_total[5m]) + 0.000001) <= (count_over_time(hotstuff_byzantine_behaviors_total[5m]) + 1.2) / 2.2) or increase(hotstuff_byzantine_behaviors_total[5m]))) > 0'
    keep_firing_for: 5m
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Inspect the validator''s votes and proposals; it may have to be removed.'
      description: 'Violations of the protocol within 5 minutes: {{ $value }}.'
      summary: 'Validator {{ $labels.validator }} is misbehaving'
  - alert: ConsensusSafetyViolation
    expr: 'round((hotstuff_safety_violations_total unless hotstuff_safety_violations_total offset 5m) or ((hotstuff_safety_violations_total - (hotstuff_safety_violations_total offset 5m) * ((hotstuff_safety_violations_total offset 5m) <= bool min_over_time(hotstuff_safety_violations_total[5m])) or hotstuff_safety_violations_total + 0 <= increase(hotstuff_safety_violations_total[5m]) or hotstuff_safety_violations_total - min_over_time(hotstuff_safety_violations_total[5m])) unless resets(hotstuff_safety_violations_total[5m]) > 0 or floor(increase(hotstuff_safety_violations_total[5m]) + 0.000001) <= (count_over_time(hotstuff_safety_violations_total[5m]) + 1.2) / 2.2) or increase(hotstuff_safety_violations_total[5m])) > 0'
    keep_firing_for: 15m
    labels:
      component: consensus
      severity: page
    annotations:
      action: 'Stop the node and preserve its log: it may have committed blocks without agreement.'
      description: '{{ $value }} safety violations in the last 5 minutes.'
      summary: 'Safety was violated: {{ $labels.kind }}'
  - alert: ConsensusLivenessTimeouts
    expr: 'max without (replica) (round((hotstuff_liveness_timeouts_total unless hotstuff_liveness_timeouts_total offset 5m) or ((hotstuff_liveness_timeouts_total - (hotstuff_liveness_timeouts_total offset 5m) * ((hotstuff_liveness_timeouts_total offset 5m) <= bool min_over_time(hotstuff_liveness_timeouts_total[5m])) or hotstuff_liveness_timeouts_total + 0 <= increase(hotstuff_liveness_timeouts_total[5m]) or hotstuff_liveness_timeouts_total - min_over_time(hotstuff_liveness_timeouts_total[5m])) unless resets(hotstuff_liveness_timeouts_total[5m]) > 0 or floor(increase(hotstuff_liveness_timeouts_total[5m]) + 0.000001) <= (count_over_time(hotstuff_liveness_timeouts_total[5m]) + 1.2) / 2.2) or increase(hotstuff_liveness_timeouts_total[5m])) unless (changes(hotstuff_liveness_timeouts_total[30s]) == 0 and hotstuff_stalled_seconds)) > 10'
    labels:
      component: consensus
      severity: critical
    annotations:
      action: 'Check that enough validators are running and can reach each other.'
      description: '{{ $value }} timeouts in the last 5 minutes.'
      summary: 'Repeated liveness timeouts'
  - alert: MetricsStale
    expr: 'absent_over_time(hotstuff_committed_height[10s])'
    labels:
      component: metrics
      severity: critical
    annotations:
      action: 'Check that the process is running, and check tachometer_callback_panics_total.'
      description: 'hotstuff_committed_height has had no new sample for 10s, so other alerts are based on old data.'
      summary: 'The metrics are stale'
