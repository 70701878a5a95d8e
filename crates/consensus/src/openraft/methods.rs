//! Macros for the methods that several storage wrappers have in common.
//!
//! With openraft's `storage-v2` feature, `RaftLogStorage` and `RaftStateMachine` replace the single
//! trait `RaftStorage`. Many methods are the same in both interfaces.
//!
//! `$inner` is the wrapper's field with the wrapped storage. `$hooks` is the field with the
//! `LogHooks` or `MachineHooks` that record the metrics.

/// Implements `RaftLogReader` for a wrapper around an implementation of `$storage`.
macro_rules! impl_log_reader {
    ($wrapper:ident, $storage:ident, $inner:ident, $hooks:ident) => {
        impl<C: RaftTypeConfig, S: $storage<C>, K: Contents<C>> RaftLogReader<C>
            for $wrapper<C, S, K>
        {
            async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
                &mut self,
                range: R,
            ) -> StorageResult<C, Vec<C::Entry>> {
                let _call = self.$hooks.start_call();
                self.$inner.try_get_log_entries(range).await
            }
        }
    };
}

/// Implements the methods that `RaftStorage` shares with `RaftLogStorage`.
macro_rules! log_methods {
    ($inner:ident, $hooks:ident) => {
        async fn get_log_state(&mut self) -> StorageResult<C, LogState<C>> {
            let state = self.$inner.get_log_state().await?;
            let [purged, last] = [&state.last_purged_log_id, &state.last_log_id].map(index_of);
            self.$hooks.on_state_read(purged, last);
            Ok(state)
        }

        async fn get_log_reader(&mut self) -> Self::LogReader {
            let _call = self.$hooks.start_call();
            self.$inner.get_log_reader().await
        }

        async fn save_vote(&mut self, vote: &Vote<C::NodeId>) -> StorageResult<C, ()> {
            let call = self.$hooks.start_vote();
            self.$inner.save_vote(vote).await?;
            drop(call);
            self.$hooks.on_vote_saved(translate::vote(vote));
            Ok(())
        }

        async fn read_vote(&mut self) -> StorageResult<C, Option<Vote<C::NodeId>>> {
            let vote = self.$inner.read_vote().await?;
            Ok(vote.inspect(|vote| self.$hooks.on_vote_read(translate::vote(vote))))
        }

        async fn save_committed(&mut self, last: Option<LogId<C::NodeId>>) -> StorageResult<C, ()> {
            let _call = self.$hooks.on_committed(index_of(&last).unwrap_or(0));
            self.$inner.save_committed(last).await
        }

        async fn read_committed(&mut self) -> StorageResult<C, Option<LogId<C::NodeId>>> {
            let last = self.$inner.read_committed().await?;
            Ok(last.inspect(|id| self.$hooks.on_commit_index_read(id.index)))
        }
    };
}

/// Implements the methods that `RaftStorage` shares with `RaftStateMachine`.
macro_rules! snapshot_methods {
    ($inner:ident, $hooks:ident) => {
        async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
            let build = self.$hooks.snapshot_build(self.$hooks.start_build());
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
            let install = self.$hooks.start_install();
            let result = self.$inner.install_snapshot(meta, snapshot).await;
            let last = index_of(&meta.last_log_id).unwrap_or(0);
            let stored = &meta.last_membership;
            let roles = translate::roles(stored.membership());
            let membership_index = index_of(stored.log_id());
            self.$hooks.on_install_ended(install, last, membership_index, roles, result.is_ok());
            result
        }

        async fn get_current_snapshot(&mut self) -> StorageResult<C, Option<Snapshot<C>>> {
            let snapshot = self.$inner.get_current_snapshot().await?;
            self.$hooks.on_snapshot_read(
                snapshot.as_ref().and_then(|own| index_of(&own.meta.last_log_id)),
            );
            Ok(snapshot)
        }
    };
}
