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
# growing at the range of four minutes.
#
# The rules suit any scrape interval up to a minute or two. They compare the last two samples with
# irate() or idelta(), and a range that is shorter than four minutes only comes before such a fallback.
groups:
- name: etcd
  rules:
  - record: raft_node_info
    expr: |
      label_replace(label_replace(etcd_server_id, "node", "$1", "server_id", "(.*)"), "server_id", "", "", "")

  # A program that only links etcd's server has no ID, and exports its gauges as 0.
  - record: etcd:member
    expr: |
      group without (server_id) (etcd_server_id or etcd_server_has_leader == 1 or etcd_server_proposals_committed_total > 0)

  # A member exits when it fails or is removed. Its ID changes if it is replaced at its address.
  - record: raft_running
    expr: group without (server_id) (etcd_server_id)
  - record: raft_member
    expr: group without (server_id) (etcd_server_id)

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

  # No entry is applied while the database commits a batch.
  - record: raft_apply_duration_seconds_bucket
    expr: etcd_disk_backend_commit_duration_seconds_bucket
  - record: raft_apply_duration_seconds_sum
    expr: etcd_disk_backend_commit_duration_seconds_sum
  - record: raft_apply_duration_seconds_count
    expr: etcd_disk_backend_commit_duration_seconds_count

  # A write fails if it is refused or times out. Without the gRPC metrics, each member counts
  # the successes of all, which understates the share of the failures.
  - record: raft_requests_total
    expr: |
      label_replace(
        label_replace(
          etcd_server_proposals_failed_total + sum without (grpc_code, grpc_method, grpc_service, grpc_type) (
            grpc_server_handled_total{grpc_code=~"ResourceExhausted|DataLoss", grpc_method=~"Put|Txn|LeaseGrant"}
          ) or etcd_server_proposals_failed_total,
        "result", "error", "", "")
        or label_replace(
          sum without (grpc_code, grpc_method, grpc_service, grpc_type) (
            grpc_server_handled_total{grpc_code="OK", grpc_method=~"Put|Txn|LeaseGrant"}
          ) or etcd_server_proposals_applied_total,
        "result", "ok", "", ""),
      "operation", "write", "", "")

  # The members whose writes have not advanced between their last two scrapes. Either entries that were
  # committed at the first are still not applied, or a leader has had proposals at both, without
  # syncing its log for longer than one of them can wait. A log that hangs also holds up the applies,
  # so those are blamed only if it works.
  - record: etcd:stalled
    expr: |
      label_replace(
        etcd_server_is_leader == 1 and idelta(etcd_server_is_leader[4m]) == 0
          and (etcd_server_proposals_pending > 0) - idelta(etcd_server_proposals_pending[4m]) > 0
          and idelta(etcd_disk_wal_fsync_duration_seconds_count[4m]) == 0
          and etcd_server_proposals_committed_total - etcd_server_proposals_applied_total == 0
          and idelta(etcd_server_proposals_applied_total[4m]) == 0
          unless changes(etcd_disk_wal_fsync_duration_seconds_count[20s]) > 0,
        "operation", "log_write", "", "")
      or ignoring (operation) (
        label_replace(idelta(etcd_disk_wal_fsync_duration_seconds_count[4m]) > 0, "operation", "apply", "", "")
        or ignoring (operation) label_replace(etcd_server_is_leader, "operation", "ready", "", "")
      ) and ignoring (operation) (
        etcd_server_proposals_committed_total - idelta(etcd_server_proposals_committed_total[4m])
          - etcd_server_proposals_applied_total > 0
        and idelta(etcd_server_proposals_applied_total[4m]) == 0
      )

  # The time from the first scrape that showed the waiting work, to the last scrape.
  - record: raft_operations_oldest_age_seconds
    expr: |
      0 * etcd:stalled + ignoring (operation) group_left () (
        timestamp(etcd_server_proposals_applied_total) - max_over_time(timestamp(
          etcd_server_proposals_applied_total unless (
            etcd_server_proposals_applied_total == etcd_server_proposals_applied_total offset 1s and (
              etcd_server_proposals_committed_total offset 1s > etcd_server_proposals_applied_total
              or etcd_server_proposals_pending offset 1s > 0
            )
          )
        )[4m:1s])
        or timestamp(etcd_server_proposals_applied_total)
          - min_over_time(timestamp(etcd_server_proposals_applied_total)[4m:1s])
      )

  # etcd also counts the first leader that it finds after a start.
  - record: raft_leader_changes_total
    expr: clamp_min(etcd_server_leader_changes_seen_total - 1, 0)

  # etcd tells only whether there is a leader.
  - record: raft_current_leader
    expr: (etcd_server_has_leader == 0) - 1 and etcd:member

  # The time from the first scrape without a leader, or from the start, to the last scrape.
  - record: raft_quorum_absent_seconds
    expr: |
      0 * (etcd_server_has_leader == 1 or etcd_server_is_learner == 1)
      or clamp(
        timestamp(etcd_server_has_leader) - (
          max_over_time(timestamp(etcd_server_has_leader == 1)[4m:1s]) > process_start_time_seconds
          or process_start_time_seconds
        ), 0, 240) and etcd:member

  # An alarm makes the cluster refuse writes until it is disarmed, whatever the size of the database,
  # and no metric reliably tells whether one is active. So this remembers a member's number of puts
  # at its last refusal. Adding the start time tells its processes apart. Puts between the same two
  # scrapes are taken to have come first only if the database is nearly full. A member that is far
  # behind with applying refuses with the same code.
  - record: etcd:puts_at_refusal
    expr: |
      0 * (
        irate(etcd_mvcc_put_total[4m]) / ignoring (grpc_code) group_right ()
        sum without (grpc_method, grpc_service, grpc_type) (irate(
          grpc_server_handled_total{grpc_code=~"ResourceExhausted|DataLoss", grpc_method=~"Put|Txn|LeaseGrant"}[4m]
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

  # An alarm is the whole cluster's, so its leader reports it: 1 for the quota, or 2 for corruption. A
  # leader knows its members by their IDs, whichever labels they differ in. Another cluster can have the
  # same IDs, so one that still applies puts is left out.
  - record: etcd:alarm
    expr: |
      max without (To, server_id) (
        (
          label_replace(etcd_server_id, "To", "$1", "server_id", "(.*)")
          or 1 + 0 * etcd_network_peer_sent_bytes_total
        ) * on (To, cluster, env, environment) group_left () max by (To, cluster, env, environment) (
          label_replace(etcd_server_id, "To", "$1", "server_id", "(.*)")
          * ignoring (To, server_id) group_left () max without (grpc_code, corrupt) (
            0 * label_replace(etcd:refusing_writes, "corrupt", "1", "grpc_code", "DataLoss")
            + on (corrupt) group_left () (vector(1) or label_replace(vector(2), "corrupt", "1", "", ""))
          )
        )
        unless ignoring (To, server_id) (
          idelta(etcd_mvcc_put_total[4m]) > 0
          unless etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.9
        )
      )
  - record: raft_failure_cause
    expr: etcd_server_is_leader * etcd:alarm or 0 * etcd_server_is_leader

  # A leader without a quorum steps down. A leader whose loop is stuck does not, but it sends no
  # heartbeats, only as many keep-alives as it receives. Those are counted as coming from the ID 0.
  - record: etcd:active_leader
    expr: |
      etcd_server_is_leader == 1 unless (
        sum without (To) (irate(etcd_network_peer_sent_bytes_total[4m]))
        < 2 * sum without (From) (irate(etcd_network_peer_received_bytes_total{From="0"}[4m]))
      )

  # Between two scrapes, rare heartbeats look like none. A 0 pages, so it needs a longer range.
  - record: raft_serving
    expr: |
      0 * (
        etcd_server_is_leader == 0
        or etcd_server_is_leader and ignoring (operation) (etcd:alarm or etcd:stalled)
        or etcd_server_is_leader and sum without (To) (
          rate(etcd_network_peer_sent_bytes_total[30s]) or irate(etcd_network_peer_sent_bytes_total[4m])
        ) < 1.2 * sum without (From) (
          rate(etcd_network_peer_received_bytes_total{From="0"}[30s])
          or irate(etcd_network_peer_received_bytes_total{From="0"}[4m])
        )
      )
      or etcd:active_leader
      or NaN * etcd_server_is_leader

  # The peers that respond to a leader are taken to be in sync.
  - record: raft_isr_size
    expr: |
      etcd_server_is_leader * (
        1 + count without (From) (irate(etcd_network_peer_received_bytes_total{From!="0"}[4m]) > 0)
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
        0 * (irate(etcd_network_peer_sent_bytes_total[4m]) >= 75) + 1
          and ignoring (To) etcd_server_has_leader - etcd_server_is_leader == 1
        or 0 * (
          rate(etcd_network_peer_sent_bytes_total[4m]) > 0
          or rate(etcd_network_peer_sent_failures_total[4m]) > 0
        ) + 3 and ignoring (To) etcd_server_has_leader,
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
            )[4m:1s]),
          "To", "$1", "From", "(.*)"), "From", "", "", "")
          or min_over_time(timestamp(
            etcd_network_peer_sent_bytes_total or etcd_network_peer_sent_failures_total
          )[4m:1s])
        )
        and (
          irate(etcd_network_peer_sent_bytes_total[4m]) > 0
          or rate(etcd_network_peer_sent_failures_total[1m]) > 0
          or irate(etcd_network_peer_sent_failures_total[4m]) > 0
        )
        and ignoring (To) etcd:active_leader,
      "follower", "$1", "To", "(.*)"), "To", "", "", "")

  # Measured against the follower that was heard last, so that the age of a scrape does not count.
  - record: raft_follower_silence_seconds
    expr: |
      max without (follower) (raft_follower_last_heartbeat_timestamp_seconds)
      - ignoring (follower) group_right () raft_follower_last_heartbeat_timestamp_seconds

  # etcd probes each peer twice a minute, and observes a moving average.
  - record: raft_follower_round_trip_seconds
    expr: |
      label_replace(label_replace(
        (
          rate(etcd_network_peer_round_trip_time_seconds_sum[1m])
            / (rate(etcd_network_peer_round_trip_time_seconds_count[1m]) > 0)
          or irate(etcd_network_peer_round_trip_time_seconds_sum[4m])
            / (irate(etcd_network_peer_round_trip_time_seconds_count[4m]) > 0)
        )
        and ignoring (To) etcd_server_is_leader == 1,
      "follower", "$1", "To", "(.*)"), "To", "", "", "")

  # Only a member with peers has series about them.
  - record: etcd:follower
    expr: etcd_server_has_leader - etcd_server_is_leader == 1
  # 1 if the database is nearly full, or entries are applied without any put, as during an alarm.
  - record: etcd:may_refuse
    expr: |
      etcd:member and (
        etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.9
        or idelta(etcd_mvcc_put_total[4m]) == 0 and irate(etcd_server_proposals_applied_total[4m]) > 0.5
      )
      or 0 * etcd:member

  # The metrics that a scraper drops: 1 if the member is not known to be healthy without one, or else 0.
  - record: etcd:missing_state
    expr: |
      label_replace(label_replace(etcd:member unless ignoring (server_id) etcd_server_id,
        "series", "etcd_server_id", "", ""), "check", "any fault of the member", "", "")
      or label_replace(label_replace(etcd:member unless etcd_server_has_leader,
        "series", "etcd_server_has_leader", "", ""), "check", "a lost quorum", "", "")
      or label_replace(label_replace(etcd:member unless etcd_server_is_leader,
        "series", "etcd_server_is_leader", "", ""), "check", "a leader that does not serve", "", "")
      or label_replace(label_replace(etcd:member unless etcd_server_proposals_committed_total,
        "series", "etcd_server_proposals_committed_total", "", ""), "check", "a hung database", "", "")
      or label_replace(label_replace(etcd:member unless etcd_server_proposals_applied_total,
        "series", "etcd_server_proposals_applied_total", "", ""), "check", "a hung database", "", "")
      or label_replace(label_replace(etcd:member unless process_start_time_seconds,
        "series", "process_start_time_seconds", "", ""), "check", "restarts and alarms", "", "")
  - record: etcd:missing_traffic
    expr: |
      label_replace(label_replace(etcd:follower unless ignoring (To) etcd_network_peer_sent_bytes_total,
        "series", "etcd_network_peer_sent_bytes_total", "", ""), "check", "a lost follower", "", "")
      or label_replace(label_replace(etcd:follower unless ignoring (From) etcd_network_peer_received_bytes_total,
        "series", "etcd_network_peer_received_bytes_total", "", ""), "check", "a lost follower", "", "")
      or label_replace(label_replace(etcd:may_refuse unless ignoring (grpc_code, grpc_method, grpc_service, grpc_type) grpc_server_handled_total{grpc_method=~"Put|Txn|LeaseGrant"},
        "series", "grpc_server_handled_total", "", ""), "check", "an alarm for the quota or for corruption", "", "")
      or label_replace(label_replace(etcd:may_refuse unless etcd_mvcc_put_total,
        "series", "etcd_mvcc_put_total", "", ""), "check", "an alarm for the quota or for corruption", "", "")
  - record: etcd:missing_detail
    expr: |
      label_replace(label_replace(0 * etcd:member unless etcd_server_proposals_pending,
        "series", "etcd_server_proposals_pending", "", ""), "check", "a hung log", "", "")
      or label_replace(label_replace(0 * etcd:member unless etcd_server_proposals_failed_total,
        "series", "etcd_server_proposals_failed_total", "", ""), "check", "writes that time out", "", "")
      or label_replace(label_replace(0 * etcd:member unless ignoring (le) etcd_disk_wal_fsync_duration_seconds_bucket,
        "series", "etcd_disk_wal_fsync_duration_seconds_bucket", "", ""), "check", "a slow disk", "", "")
      or label_replace(label_replace(0 * etcd:member unless ignoring (le) etcd_disk_backend_commit_duration_seconds_bucket,
        "series", "etcd_disk_backend_commit_duration_seconds_bucket", "", ""), "check", "a slow database", "", "")
      or label_replace(label_replace(0 * etcd:follower unless ignoring (To) etcd_network_peer_round_trip_time_seconds_sum,
        "series", "etcd_network_peer_round_trip_time_seconds_sum", "", ""), "check", "a slow link", "", "")
  - record: raft:missing_series:info
    expr: etcd:missing_state or etcd:missing_traffic or etcd:missing_detail
