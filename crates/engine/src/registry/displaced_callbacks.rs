//! Gauge callbacks that a replacement has displaced.
//!
//! A series has one callback. If two scopes with the same labels each register one, the later is
//! called and the earlier stands by. It returns if the later one ends first, as when the replacement
//! fails to start.

use super::owners::{Item, SparedBy};
use super::unregister::RemovedItems;
use super::{Registration, Registry, Tables};
use std::sync::Arc;
use tachometer_model::layout::{Labels, ValueSource};

impl Tables {
    /// Makes way for the callback that `registry` is about to give the series of `earlier`. Returns
    /// `false` unless `earlier` is the callback of another scope with the same labels.
    pub(super) fn put_on_standby(
        &mut self,
        earlier: &Arc<Registration>,
        registry: &Registry,
    ) -> bool {
        let (Some(owner), Some(contents)) = (&registry.owner, self.scopes.get_mut(&registry.scope))
        else {
            return false;
        };
        if !matches!(earlier.source(0), ValueSource::Callback(_))
            || !contents.owners.is_spared(Item::of(earlier), SparedBy::TwinsOf(owner))
        {
            return false;
        }
        contents.unlist(earlier);
        contents.standby.push(earlier.clone());
        self.push_ended(earlier);
        true
    }

    /// Releases the claims that `registry` has of the callbacks that stand by for this series.
    pub(super) fn release_standby(&mut self, registry: &Registry, name: &str, labels: &Labels) {
        let Some(contents) = self.scopes.get_mut(&registry.scope) else { return };
        for callback in &contents.standby {
            let item = Item::of(callback);
            if callback.definition.name == name
                && callback.labels_at(0).to_labels() == *labels
                && contents.owners.release(item, registry.holder_if_used())
            {
                contents.owners.end(item, None);
            }
        }
    }

    /// Gives each series of the scope with `labels` that has ended the latest callback that stands by
    /// for it, and drops the callbacks without an owner.
    pub(super) fn recall_standby(&mut self, labels: &Labels, removed: &mut RemovedItems) {
        let contents = self.scopes.get_mut(labels).filter(|it| !it.standby.is_empty());
        let Some(contents) = contents else { return };
        for callback in std::mem::take(&mut contents.standby).into_iter().rev() {
            let contents = self.scopes.get_mut(labels).expect("found above");
            let (item, definition) = (Item::of(&callback), &callback.definition);
            let series = callback.labels_at(0);
            let family = self.families.get(&definition.name).filter(|family| {
                family.definition == *definition && contents.owners.is_spared(item, SparedBy::Any)
            });
            match family.map(|family| family.live_series(series).is_some()) {
                Some(true) => contents.standby.insert(0, callback.clone()),
                Some(false) => {
                    let (source, scope) = (callback.source(0), Some(contents.scope.clone()));
                    let labels = series.own.clone();
                    let recalled =
                        Registration::without_slot(definition.clone(), source, scope, labels);
                    contents.add(&recalled);
                    contents.owners.end(item, Some(Item::of(&recalled)));
                    self.insert(&recalled);
                }
                None => contents.owners.end(item, None),
            }
            removed.callbacks.push(callback);
        }
        removed.scopes.extend(self.scopes.remove_if_unused(labels));
    }
}
