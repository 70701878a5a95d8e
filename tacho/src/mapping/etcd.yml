# Derives the raft_* series that the alerts and the diagnosis read from etcd's own metrics. A series
# for which etcd has no evidence is left out. tacho applies this file by itself; Prometheus can also
# load it as a rule file.
#
# tacho also expands these rules inside queries, so a rule must not have labels, call time(), or
# read a later rule. One that ends with `or` and its own name keeps its last results, in a query for
# an hour. The first rule must read a series that every member has.
#
# In a subquery, timestamp() of a comparison is the time of the step. Its max_over_time() is
# therefore the last time at which the comparison held. Durations that are found this way stop
# growing at the range of two minutes.
groups:
- name: etcd
  rules:
  - record: raft_node_info
    expr: |
      label_replace(label_replace(etcd_server_id, "node", "$1", "server_id", "(.*)"), "server_id", "", "", "")

  # A member exits when it fails or is removed.
  - record: raft_running
    expr: label_replace(etcd_server_id, "server_id", "", "", "")
  - record: raft_member
    expr: label_replace(etcd_server_id, "server_id", "", "", "")

  - record: raft_commit_index
    expr: etcd_server_proposals_committed_total
  - record: raft_last_applied
    expr: etcd_server_proposals_applied_total

  - record: raft_log_append_duration_seconds_bucket
    expr: etcd_disk_wal_fsync_duration_seconds_bucket
  - record: raft_log_append_duration_seconds_sum
    expr: etcd_disk_wal_fsync_duration_seconds_sum
  - record: raft_log_append_duration_seconds_count
    expr: etcd_disk_wal_fsync_duration_seconds_count

  # etcd also counts the first leader that it finds after a start.
  - record: raft_leader_changes_total
    expr: clamp_min(etcd_server_leader_changes_seen_total - 1, 0)

  # etcd tells only whether there is a leader.
  - record: raft_current_leader
    expr: (etcd_server_has_leader == 0) - 1

  # The time from the first scrape without a leader, or from the start, to the last scrape.
  - record: raft_quorum_absent_seconds
    expr: |
      0 * (etcd_server_has_leader == 1 or etcd_server_is_learner == 1)
      or clamp(
        timestamp(etcd_server_has_leader) - (
          max_over_time(timestamp(etcd_server_has_leader == 1)[2m:1s]) > process_start_time_seconds
          or process_start_time_seconds
        ), 0, 120)

  # An alarm makes the cluster refuse writes until it is disarmed, whatever the size of the database,
  # and no metric reliably tells whether one is active. So this remembers a member's number of puts
  # at its last refusal. Adding the start time tells its processes apart. Puts between the same two
  # scrapes are taken to have come first only if the database is nearly full. A member that is far
  # behind with applying refuses with the same code.
  #
  # The rates are compared as a ratio, because alerts would otherwise wait for their ranges to fill.
  - record: etcd:puts_at_refusal
    expr: |
      0 * (
        irate(etcd_mvcc_put_total[2m]) / ignoring (grpc_code) group_right ()
        sum without (grpc_method, grpc_service, grpc_type) (irate(
          grpc_server_handled_total{grpc_code=~"ResourceExhausted|DataLoss", grpc_method=~"Put|Txn|LeaseGrant"}[2m]
        ))
        <= ignoring (grpc_code) group_left ()
        1e9 * (etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > bool 0.9)
      ) + ignoring (grpc_code) group_left () (
        etcd_mvcc_put_total + process_start_time_seconds
        and etcd_server_proposals_committed_total - etcd_server_proposals_applied_total < 1000
      )
      or etcd:puts_at_refusal

  # The members that have applied no put since, or would refuse the next. A negative quota is no limit.
  - record: etcd:refusing_writes
    expr: |
      (
        etcd:puts_at_refusal == ignoring (grpc_code) group_left () (etcd_mvcc_put_total + process_start_time_seconds)
        or etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 1
      )
      and ignoring (grpc_code) etcd_server_has_leader == 1

  # The quota is the whole cluster's, so its leader reports it. DataLoss is the alarm for corruption.
  - record: raft_failure_cause
    expr: |
      etcd_server_is_leader
        and ignoring (grpc_code, instance, exported_instance, pod, host, rack, zone, replica, node_id, node)
        etcd:refusing_writes{grpc_code!="DataLoss"}
      or 0 * etcd_server_is_leader

  # A leader without a quorum steps down. A leader whose loop is stuck does not, but it sends no
  # heartbeats, only as many keep-alives as it receives. Those are counted as coming from the ID 0.
  - record: etcd:active_leader
    expr: |
      etcd_server_is_leader == 1 unless (
        sum without (To) (irate(etcd_network_peer_sent_bytes_total[2m]))
        < 2 * sum without (From) (irate(etcd_network_peer_received_bytes_total{From="0"}[2m]))
      )

  # Between two scrapes, rare heartbeats look like none. A 0 pages, so it needs a longer range.
  - record: raft_serving
    expr: |
      0 * (
        etcd_server_is_leader == 0
        or etcd_server_is_leader
          and ignoring (grpc_code, instance, exported_instance, pod, host, rack, zone, replica, node_id, node)
          etcd:refusing_writes
        or etcd_server_is_leader and sum without (To) (
          rate(etcd_network_peer_sent_bytes_total[30s]) or irate(etcd_network_peer_sent_bytes_total[2m])
        ) < 1.2 * sum without (From) (
          rate(etcd_network_peer_received_bytes_total{From="0"}[30s])
          or irate(etcd_network_peer_received_bytes_total{From="0"}[2m])
        )
      )
      or etcd:active_leader
      or NaN * etcd_server_is_leader

  # The peers that respond to a leader are taken to be in sync.
  - record: raft_isr_size
    expr: |
      etcd_server_is_leader * (
        1 + count without (From) (irate(etcd_network_peer_received_bytes_total{From!="0"}[2m]) > 0)
      )
      or etcd_server_is_leader

  # A member's own role, and the peers that it tries to reach. etcd keeps the series of a removed
  # peer, so their presence does not count. A follower sends its leader more than the 60 bytes a
  # second that keep-alives can take. The other peers are taken to be followers.
  - record: raft_node_state
    expr: |
      raft_node_info * ignoring (node) group_left () (
        etcd_server_is_leader == 1 or 4 * (etcd_server_is_learner == 1) or 2 + etcd_server_has_leader
      )
      or label_replace(label_replace(
        0 * (irate(etcd_network_peer_sent_bytes_total[2m]) >= 75) + 1
          and ignoring (To) etcd_server_has_leader - etcd_server_is_leader == 1
        or 0 * (
          rate(etcd_network_peer_sent_bytes_total[2m]) > 0
          or rate(etcd_network_peer_sent_failures_total[2m]) > 0
        ) + 3,
      "node", "$1", "To", "(.*)"), "To", "", "", "")

  # For each follower that a leader tries to reach: when it last received bytes from it, or became
  # the leader. Failing that, the start of the range in which it is known to have received none.
  - record: raft_follower_last_heartbeat_timestamp_seconds
    expr: |
      label_replace(label_replace(
        (
          label_replace(label_replace(
            max_over_time(timestamp(
              etcd_network_peer_received_bytes_total unless (
                etcd_network_peer_received_bytes_total == etcd_network_peer_received_bytes_total offset 1s
                and ignoring (From) etcd_server_is_leader == 1
              )
            )[2m:1s]),
          "To", "$1", "From", "(.*)"), "From", "", "", "")
          or min_over_time(timestamp(
            etcd_network_peer_sent_bytes_total or etcd_network_peer_sent_failures_total
          )[2m:1s])
        )
        and (
          irate(etcd_network_peer_sent_bytes_total[2m]) > 0
          or rate(etcd_network_peer_sent_failures_total[1m]) > 0
        )
        and ignoring (To) etcd:active_leader,
      "follower", "$1", "To", "(.*)"), "To", "", "", "")

  # Measured against the follower that was heard last, so that the age of a scrape does not count.
  - record: raft_follower_silence_seconds
    expr: |
      max without (follower) (raft_follower_last_heartbeat_timestamp_seconds)
      - ignoring (follower) group_right () raft_follower_last_heartbeat_timestamp_seconds
