//! The `[groups]` section, which [`SharedConfig`](super::SharedConfig) holds.

use super::schema::settings;

settings! {
    /// The `[groups]` section: Raft groups that share their series.
    pub(crate) struct GroupsConfig {
        /// The names of the groups that always have series and charts of their own, on every node of
        /// this process. A group need not exist yet.
        pub pinned: Vec<String>,
    }
}
