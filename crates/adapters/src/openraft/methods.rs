//! The methods that `RaftStorage` has in common with `RaftLogStorage` and `RaftStateMachine`, the
//! two traits that replace it with openraft's `storage-v2` feature.
//!
//! `$inner` and `$hooks` are the wrapper's fields that hold the wrapped value and its hooks.

/// Implements `RaftLogReader` for a wrapper around an implementation of `$storage`.
macro_rules! impl_log_reader {
    ($wrapper:ident, $storage:ident, $inner:ident) => {
        impl<C: RaftTypeConfig, S: $storage<C>, K: Contents<C>> RaftLogReader<C>
            for $wrapper<C, S, K>
        {
            async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
                &mut self,
                range: R,
            ) -> StorageResult<C, Vec<C::Entry>> {
                self.$inner.try_get_log_entries(range).await
            }
        }
    };
}

macro_rules! log_methods {
    ($inner:ident, $hooks:ident) => {
        async fn get_log_state(&mut self) -> StorageResult<C, LogState<C>> {
            let state = self.$inner.get_log_state().await?;
            let [purged, last] = [&state.last_purged_log_id, &state.last_log_id].map(index_of);
            self.$hooks.state_read(purged, last, size_of::<C::Entry>());
            Ok(state)
        }

        async fn get_log_reader(&mut self) -> Self::LogReader {
            self.$inner.get_log_reader().await
        }

        async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> StorageResult<C, ()> {
            let _write = self.$hooks.write();
            self.$inner.save_vote(vote).await?;
            self.$hooks.vote_saved(translate::vote(vote));
            Ok(())
        }

        async fn read_vote(&mut self) -> StorageResult<C, Option<Vote<C::NodeId>>> {
            let vote = self.$inner.read_vote().await?;
            Ok(vote.inspect(|vote| self.$hooks.vote_read(translate::vote(vote))))
        }

        async fn save_committed(&mut self, last: Option<LogId<C::NodeId>>) -> StorageResult<C, ()> {
            self.$hooks.committed(index_of(&last).unwrap_or(0));
            let _write = self.$hooks.write();
            self.$inner.save_committed(last).await
        }

        async fn read_committed(&mut self) -> StorageResult<C, Option<LogId<C::NodeId>>> {
            let last = self.$inner.read_committed().await?;
            Ok(last.inspect(|id| self.$hooks.committed_read(id.index)))
        }
    };
}

macro_rules! snapshot_methods {
    ($inner:ident, $hooks:ident) => {
        async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
            let build = self.$hooks.build(Stamp::now());
            ProbedSnapshotBuilder { builder: self.$inner.get_snapshot_builder().await, build }
        }

        async fn begin_receiving_snapshot(&mut self) -> StorageResult<C, Box<C::SnapshotData>> {
            self.$inner.begin_receiving_snapshot().await
        }

        async fn install_snapshot(
            &mut self,
            meta: &SnapshotMeta<C::NodeId, C::Node>,
            snapshot: Box<C::SnapshotData>,
        ) -> StorageResult<C, ()> {
            let install = self.$hooks.install();
            let installed = self.$inner.install_snapshot(meta, snapshot).await;
            let last = index_of(&meta.last_log_id).unwrap_or(0);
            let stored = &meta.last_membership;
            let membership = (index_of(stored.log_id()), translate::roles(stored.membership()));
            self.$hooks.installed(last, membership, install, installed.is_ok());
            installed
        }

        async fn get_current_snapshot(&mut self) -> StorageResult<C, Option<Snapshot<C>>> {
            self.$inner.get_current_snapshot().await
        }
    };
}
