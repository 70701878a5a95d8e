//! Registers a family with dynamic labels, or finds the existing one.

use super::join::new_series;
use super::{Config, Members, NO_REMOVALS};
use crate::limits::DEFAULT_FAMILY_LIMIT;
use crate::logging::{Level, log_message};
use crate::options::{Encoding, Options};
use crate::registry::allocation::Allocation;
use crate::registry::bind::retry_after_reclaim;
use crate::registry::configure::configured_buckets;
use crate::registry::family::Dynamic;
use crate::registry::held::Flag;
use crate::registry::scope::Scope;
use crate::registry::{HeldSlot, Registry, Tables};
use crate::{Definition, Error, Kind};
use once_cell::race::OnceBox;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::locks;
use tachometer_kernel::table::Table;
use tachometer_model::definition::{DefinitionExt as _, explicit_definition};
use tachometer_model::durations::DurationScale;
use tachometer_model::layout::Labels;

impl Options {
    /// Returns the definition of the metric `name`, with the defaults of `registry` applied.
    pub(crate) fn definition(
        &self,
        registry: &Registry,
        kind: Kind,
        name: impl Into<String>,
        help: impl Into<String>,
    ) -> Definition {
        let (name, help) = (name.into(), help.into());
        let precision = registry.precision_of(kind, &name, self.precision);
        if kind == Kind::FloatHistogram {
            let bounds = self.buckets.bounds(self.unit);
            return Definition { precision, ..explicit_definition(&name, &help, bounds) };
        }
        let configured = (kind == Kind::Histogram).then(|| configured_buckets(registry, &name));
        let buckets = configured.flatten().unwrap_or(self.buckets);
        Definition { name, help, kind, unit: self.unit, precision, buckets }
    }
}

impl Config {
    fn new(keys: &[&str], options: Options) -> Config {
        let Options { encodings, limit, expire_after, .. } = options;
        let limit = limit.unwrap_or(DEFAULT_FAMILY_LIMIT);
        Config { keys: to_owned_keys(keys), encodings, limit, expire_after }
    }
}

impl Members {
    /// Registers a family whose series carry the `constant` labels and those of `home_scope`, or
    /// reuses an identical registration.
    pub(crate) fn register(
        home_scope: &Registry,
        constant: Vec<(String, String)>,
        definition: &Definition,
        keys: &[&str],
        options: Options,
    ) -> Result<Arc<Members>, Error> {
        let labelled =
            if constant.is_empty() { home_scope.clone() } else { home_scope.scope(constant)? };
        retry_after_reclaim(|| Self::try_register(home_scope, &labelled, definition, keys, options))
    }

    /// `registry` is the view of `home_scope` that also has the constant labels.
    fn try_register(
        home_scope: &Registry,
        registry: &Registry,
        definition: &Definition,
        keys: &[&str],
        mut options: Options,
    ) -> Result<Arc<Members>, Error> {
        definition.check()?;
        // Validate the label names and their number once for all members, including the family's
        // own "overflow" label.
        registry.own_labels(keys.iter().chain([&"overflow"]).map(|key| (*key, "")), definition)?;
        for (key, encoding) in keys.iter().zip(options.encodings) {
            encoding.check(key)?;
        }
        let mut slots = locks::setup();
        let mut tables = registry.inner.lock();
        tables.evict_conflicting(definition);
        tables.check(definition)?;
        let family = tables.families.get(&definition.name);
        let found = family.and_then(|family| family.dynamic.get((&registry.scope).into()));
        if let Some(found) = found.map(|entry| &entry.members) {
            let has_same_encoding =
                |nth| found.encoding(nth) == Encoding::nth(options.encodings, nth);
            if *found.config.keys == *keys && (0..keys.len()).all(has_same_encoding) {
                found.warn_if_options_differ(options);
                return Ok(found.clone());
            }
            let existing = describe(definition, &found.config.keys, found.config.encodings);
            let refused = describe(definition, &to_owned_keys(keys), options.encodings);
            return Err(Error::Conflict { existing, refused });
        }
        let allocation = Allocation::new(&mut slots, definition, 1)?;
        options.limit.get_or_insert_with(|| tables.settings.family_limit(&definition.name));
        let own = tables.labels.intern_pairs(&[("overflow", "true")]);
        let registered = tables.checked_family(definition).definition.clone();
        let Tables { families, scopes, labels, .. } = &mut *tables;
        let family = families.get_mut(&definition.name).expect("made above");
        let contents = home_scope.contents(scopes);
        let home_scope = contents.scope.clone();
        let scope = if registry.scope.len() == home_scope.labels.len() {
            home_scope.labels.clone()
        } else {
            labels.intern(&registry.scope)
        };
        let config = Config::new(keys, options);
        // Share the configuration with the same metric in another scope, if the two are equal.
        let sibling = family.dynamic.iter().next().map(|entry| &entry.members.config);
        let config =
            sibling.filter(|other| ***other == config).cloned().unwrap_or_else(|| Arc::new(config));
        let overflow = new_series(registered, allocation, &home_scope, &scope, own);
        // The overflow series ends only with its family.
        overflow.registration().set(Flag::Pinned);
        home_scope.request_sweep();
        let members = Arc::new(Members::new(home_scope, scope, config, overflow));
        family.dynamic.insert(Dynamic::new(members.clone()));
        contents.families.push(members.clone());
        Ok(members)
    }

    /// Logs a warning, once, if a later registration of the family requests a different limit or
    /// expiry.
    fn warn_if_options_differ(&self, requested: Options) {
        let differs = requested.limit.is_some_and(|limit| limit != self.config.limit)
            || requested.expire_after.is_some_and(|idle| Some(idle) != self.config.expire_after);
        // Relaxed: under the registry's lock.
        if differs && !self.warned.swap(true, Ordering::Relaxed) {
            let message = format!(
                "ignored `limit` or `expire_after`: the family {:?} is already registered with a \
                 limit of {} and an expiry of {:?}; use the same settings in each registration",
                self.definition.name, self.config.limit, self.config.expire_after
            );
            log_message(Level::Warn, message);
        }
    }

    /// Registers a `static` family, which cannot report an error.
    #[cold]
    pub(crate) fn register_static(
        definition: &Definition,
        keys: &[&str],
        options: Options,
    ) -> Arc<Members> {
        let registry = Registry::global();
        let error = match Self::register(registry, Vec::new(), definition, keys, options) {
            Ok(members) if members.pin() => return members,
            // The family was unregistered before it could be pinned, so register it again.
            Ok(_) => return Self::register_static(definition, keys, options),
            Err(error) => error,
        };
        // The family was rejected. All its updates go to one slot, whose count is exported as
        // rejected.
        let held = registry.reject(definition, 1, error);
        let config = Arc::new(Config::new(keys, options));
        let mut members = Members::new(registry.new_scope(), registry.scope.clone(), config, held);
        members.refused = true;
        Arc::new(members)
    }

    /// Creates a family for the metric that `overflow` was allocated for.
    fn new(
        home_scope: Arc<Scope>,
        scope: Labels,
        config: Arc<Config>,
        overflow: HeldSlot,
    ) -> Members {
        let definition = overflow.definition();
        Members {
            table: Table::new(),
            definition: definition.clone(),
            config,
            scope,
            scale: DurationScale::of(definition),
            home_scope,
            removals: Default::default(),
            is_full: AtomicBool::new(false),
            lacks_slots: AtomicBool::new(false),
            is_overflow_exported: AtomicBool::new(false),
            pending_removals: AtomicU64::new(NO_REMOVALS),
            is_export_pending: AtomicBool::new(false),
            warned: AtomicBool::new(false),
            entries: Mutex::default(),
            overflow,
            overflowed: OnceBox::new(),
            has_ended: AtomicBool::new(false),
            is_pinned: AtomicBool::new(false),
            refused: false,
        }
    }
}

fn describe(definition: &Definition, keys: &[String], encodings: &[Encoding]) -> String {
    match encodings {
        [] => format!("{definition} with labels {keys:?}"),
        _ => format!("{definition} with labels {keys:?} of the types {encodings:?}"),
    }
}

fn to_owned_keys(keys: &[&str]) -> Box<[String]> {
    keys.iter().map(|key| key.to_string()).collect()
}
