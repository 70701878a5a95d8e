//! State machine metrics: transitions, queries and snapshots.

use super::labels::Validity;
use std::time::Duration;
use tachometer_engine::declare::{Alert, Bound, PanelUnit};
use tachometer_engine::{Buckets, Counter, EnumFamily, Gauge, Histogram, Unit, bundle};

// After `=>`, methods of `declare::Series` set up each metric's dashboard panel and alerts. `plots`
// takes a PromQL query and a legend, which may be empty.
bundle! {
    /// State machine metrics of a HotStuff-2 replica.
    #[non_exhaustive]
    pub struct StateMetrics("hotstuff_", "HotStuff-2 state") {
        "Transitions":
        /// Blocks applied to the state.
        pub state_transitions: Counter = "state_transitions_total"
            => asks("Is the state advancing?"), titled("State transitions");
        /// Time to apply a block to the state.
        pub state_transition_duration: Histogram = "state_transition_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Is the state machine slow?"), titled("State transition time");
        /// Transactions validated, by result.
        pub transaction_validations: EnumFamily<Counter, Validity> = "transaction_validations_total"
            => asks("How many transactions are validated, and with what result?"), titled("Transactions validated"), headline(),
               alert(Alert::when_beyond(
                       "HotStuffTransactionsRefused",
                       "sum without (result) (rate(hotstuff_transaction_validations_total{result=\"invalid\"}[5m])) \
                        / (sum without (result) (rate(hotstuff_transaction_validations_total[5m])) > 0)",
                       Bound::Above(0.5),
                   )
                   .hold(Duration::from_secs(60))
                   .component("consensus")
                   .summary("Most transactions are rejected")
                   .description("{{ $value | humanizePercentage }} of transactions in the last 5 minutes were invalid.")
                   .action("Find the client that sends them.")
                   .plotted_apart("Transactions rejected", "What fraction of transactions is rejected?", PanelUnit::Ratio));
        /// Time to validate a transaction.
        pub transaction_validation_duration: Histogram =
            "transaction_validation_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Is transaction validation slow?"), titled("Transaction validation time");

        "Queries":
        /// Queries of the state.
        pub state_queries: Counter = "state_queries_total"
            => asks("How often is the state queried?"), titled("State queries");
        /// Duration of a state query.
        pub state_query_duration: Histogram = "state_query_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("Are queries slow?"), titled("State query latency");

        "Snapshots":
        /// Snapshots taken of the state.
        pub state_snapshots: Counter = "state_snapshots_total"
            => asks("Are snapshots taken?"), titled("State snapshots"),
               plots("increase(hotstuff_state_snapshots_total[$window])", ""), shown_in(PanelUnit::Number);
        /// Time to take a snapshot of the state.
        pub state_snapshot_duration: Histogram = "state_snapshot_duration_seconds", unit(Unit::Nanoseconds),
            buckets(Buckets::Compact)
            => asks("How long does a snapshot take?"), titled("Snapshot duration");

        "Size":
        /// Size of the state in bytes.
        pub state_size: Gauge = "state_size_bytes", unit(Unit::Bytes)
            => asks("How large is the state?"), titled("State size"), headline();
        /// Accounts in the state.
        pub accounts: Gauge = "accounts" => asks("How many accounts are there?"), titled("Accounts");
        /// Contracts in the state.
        pub contracts: Gauge = "contracts" => asks("How many contracts are there?"), titled("Contracts");
    }
}
