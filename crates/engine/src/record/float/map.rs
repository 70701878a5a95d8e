//! Handles by their label values, found without a lock.

use super::sums::{IntSum, note_retired, reclaim_if_due};
use crate::record::label_values::with_text;
use foldhash::fast::RandomState;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use tachometer_kernel::record::{Access, Entry, Inside};
use tachometer_kernel::table::{Hashed, Table};

/// About the size of a removed member with its labels, in words.
const MEMBER_WORDS: usize = 32;

type Values = Arc<[String]>;

/// A map from label values to handles. It has no limit.
pub struct LabelMap<M> {
    table: Table<Member<M>>,
    hasher: RandomState,
    /// The same members. Its lock orders all changes.
    members: Mutex<BTreeMap<Values, Arc<Member<M>>>>,
}

// No code of `M` runs while the map is being changed.
impl<M> UnwindSafe for LabelMap<M> {}
impl<M> RefUnwindSafe for LabelMap<M> {}

struct Member<M> {
    hash: u64,
    values: Values,
    handle: M,
}

impl<M: Send + Sync + 'static> Hashed for Member<M> {
    fn hash(&self) -> u64 {
        self.hash
    }
}

impl<M> fmt::Debug for LabelMap<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LabelMap").finish_non_exhaustive()
    }
}

impl<M> Default for LabelMap<M> {
    fn default() -> Self {
        // Lookups take the fast path only in a process that has allocated a slot.
        static HAS_SLOT: Once = Once::new();
        HAS_SLOT.call_once(|| drop(IntSum::default()));
        LabelMap { table: Table::new(), hasher: RandomState::default(), members: Mutex::default() }
    }
}

impl<M: Clone + Send + Sync + 'static> LabelMap<M> {
    #[inline(always)]
    fn hash(&self, values: &[impl AsRef<str>]) -> u64 {
        let mut hasher = self.hasher.build_hasher();
        values.iter().for_each(|value| hasher.write(value.as_ref().as_bytes()));
        hasher.finish()
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<Values, Arc<Member<M>>>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a clone of the handle of `values`.
    #[inline]
    pub fn get(&self, values: &[impl AsRef<str>]) -> Option<M> {
        let member = with_text(values, |values| {
            let hash = self.hash(values);
            match Entry::try_enter() {
                Some(entry) => self.find(&entry, hash, values),
                None => self.get_slowly(hash, values),
            }
        });
        // After the update has ended, because this may be the application's code.
        member.map(|member| member.handle.clone())
    }

    #[cold]
    #[inline(never)]
    fn get_slowly(&self, hash: u64, values: &[&str]) -> Option<Arc<Member<M>>> {
        self.find(&Access::enter(), hash, values)
    }

    #[inline(always)]
    fn find(&self, inside: &impl Inside, hash: u64, values: &[&str]) -> Option<Arc<Member<M>>> {
        let is_it = |member: &Member<M>| {
            member.values.len() == values.len()
                && member.values.iter().zip(values).all(|(own, value)| own == value)
        };
        self.table.share(inside, hash, is_it)
    }

    /// Returns the handle of `values`, which is `handle` unless there already is one. Returns `None` instead of exceeding `limit`.
    pub fn insert(&self, values: &[impl AsRef<str>], handle: M, limit: usize) -> Option<M> {
        reclaim_if_due();
        let new = Arc::new(Member { hash: self.hash(values), values: owned(values), handle });
        let mut members = self.members();
        let member = match members.get(&new.values) {
            Some(known) => known.clone(),
            None if members.len() >= limit => return None,
            None => {
                members.insert(new.values.clone(), new.clone());
                self.table.insert(new.clone());
                new.clone()
            }
        };
        drop(members);
        Some(member.handle.clone())
    }

    /// Removes the handle of `values`. Returns whether there was one.
    pub fn remove(&self, values: &[impl AsRef<str>]) -> bool {
        self.take(values).is_some()
    }

    /// Removes and returns the handle of `values`.
    pub(super) fn take(&self, values: &[impl AsRef<str>]) -> Option<M> {
        let values = owned(values);
        let mut members = self.members();
        let removed = members.remove(&values).inspect(|member| self.unlink(member));
        drop(members);
        removed.map(|member| member.handle.clone())
    }

    /// Removes all handles.
    pub fn clear(&self) {
        let mut members = self.members();
        let removed = std::mem::take(&mut *members);
        removed.values().for_each(|member| self.unlink(member));
        drop(members);
    }

    fn unlink(&self, member: &Member<M>) {
        self.table.remove(member);
        note_retired(MEMBER_WORDS);
    }

    /// Calls `read` with each handle, in the order of the label values. No lock is held meanwhile.
    pub fn read_all<T>(&self, mut read: impl FnMut(&[String], &M) -> T) -> Vec<T> {
        let members: Vec<_> = self.members().values().cloned().collect();
        members.iter().map(|member| read(&member.values, &member.handle)).collect()
    }

    /// The number of handles.
    pub fn count(&self) -> usize {
        self.members().len()
    }
}

fn owned(values: &[impl AsRef<str>]) -> Values {
    values.iter().map(|value| value.as_ref().to_owned()).collect()
}
