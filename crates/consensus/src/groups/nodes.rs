//! Gives each node a number, so that scanning the table of groups compares no names. The numbers of
//! nodes that have left are reused.

use std::collections::HashMap;
use std::sync::Arc;

/// The number by which a table knows a node.
pub(super) type NodeNumber = u32;

/// The names and numbers of the nodes.
///
/// A *sweep* frees the unused numbers. It calls `begin_sweep`, then `keep` for each number in use,
/// and then `end_sweep`. Scans can go on meanwhile, because looking a number up also keeps it.
#[derive(Default)]
pub(super) struct Nodes {
    /// The node with each number, or `None` if the number is free.
    entries: Vec<Option<Entry>>,
    numbers: HashMap<Arc<str>, NodeNumber, foldhash::fast::RandomState>,
}

struct Entry {
    name: Arc<str>,
    is_kept: bool,
}

impl Nodes {
    pub fn number(&mut self, name: &Arc<str>) -> NodeNumber {
        if let Some(&number) = self.numbers.get(name) {
            self.keep(number);
            return number;
        }
        let position = self.entries.iter().position(Option::is_none).unwrap_or_else(|| {
            self.entries.push(None);
            self.entries.len() - 1
        });
        self.entries[position] = Some(Entry { name: name.clone(), is_kept: true });
        self.numbers.insert(name.clone(), position as NodeNumber);
        position as NodeNumber
    }

    pub fn name(&self, number: NodeNumber) -> Option<&str> {
        Some(&self.entries.get(number as usize)?.as_ref()?.name)
    }

    /// Returns a number that is above all those in use.
    pub fn end(&self) -> NodeNumber {
        self.entries.len() as NodeNumber
    }

    pub fn begin_sweep(&mut self) {
        for entry in self.entries.iter_mut().flatten() {
            entry.is_kept = false;
        }
    }

    pub fn keep(&mut self, number: NodeNumber) {
        if let Some(Some(entry)) = self.entries.get_mut(number as usize) {
            entry.is_kept = true;
        }
    }

    pub fn end_sweep(&mut self) {
        for slot in &mut self.entries {
            if let Some(entry) = slot.take_if(|entry| !entry.is_kept) {
                self.numbers.remove(&entry.name);
            }
        }
        while matches!(self.entries.last(), Some(None)) {
            self.entries.pop();
        }
        self.entries.shrink_to_fit();
        self.numbers.shrink_to_fit();
    }
}
