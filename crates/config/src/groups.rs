//! The `[groups]` section.

use super::error::KeyError;
use super::schema::settings;
use tachometer_catalogue::raft::rows::{OTHER_GROUPS, is_group_name};

settings! {
    /// The `[groups]` section: Raft groups that share their series.
    pub struct GroupsConfig {
        /// The names of the groups that always have series and charts of their own, on every node of
        /// this process. A group need not exist yet.
        pub pinned: Vec<String>,
    }
}

impl GroupsConfig {
    pub(super) fn check(&self) -> Result<(), KeyError> {
        if !self.pinned.iter().all(|name| is_group_name(name)) {
            let reason = format!(
                r#"no group is called "" or "{OTHER_GROUPS}"; expected names like "orders/7""#
            );
            return Err(KeyError::at(&["groups", "pinned"], reason));
        }
        Ok(())
    }
}
