//! Registers a family with dynamic labels, or finds the existing one.

use super::join::new_series;
use super::{Config, Members, NO_REMOVALS};
use crate::limits::DEFAULT_FAMILY_LIMIT;
use crate::logging::{Level, log_message};
use crate::options::{Encoding, Options};
use crate::registry::allocation::Allocation;
use crate::registry::bind::retry_after_reclaim;
use crate::registry::configure::configured_buckets;
use crate::registry::family::DynamicFamily;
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
    fn new(label_names: &[&str], options: Options) -> Config {
        let Options { encodings, limit, expire_after, .. } = options;
        let limit = limit.unwrap_or(DEFAULT_FAMILY_LIMIT);
        Config { label_names: to_owned_names(label_names), encodings, limit, expire_after }
    }
}

impl Members {
    /// Registers a family whose series carry the `constant` labels and those of `home_scope`, or
    /// reuses an identical registration.
    pub(crate) fn register(
        home_scope: &Registry,
        constant: Vec<(String, String)>,
        definition: &Definition,
        label_names: &[&str],
        options: Options,
    ) -> Result<Arc<Members>, Error> {
        let labelled =
            if constant.is_empty() { home_scope.clone() } else { home_scope.scope(constant)? };
        retry_after_reclaim(|| {
            Self::try_register(home_scope, &labelled, definition, label_names, options)
        })
    }

    /// Makes one attempt at [`Members::register`]. `registry` is `home_scope` with the constant
    /// labels added.
    fn try_register(
        home_scope: &Registry,
        registry: &Registry,
        definition: &Definition,
        label_names: &[&str],
        mut options: Options,
    ) -> Result<Arc<Members>, Error> {
        definition.check()?;
        // Validate the label names and their number once for all members, including the family's
        // own "overflow" label.
        registry.own_labels(
            label_names.iter().chain([&"overflow"]).map(|name| (*name, "")),
            definition,
        )?;
        for (name, encoding) in label_names.iter().zip(options.encodings) {
            encoding.check(name)?;
        }
        let mut slots = locks::setup();
        let mut tables = registry.inner.lock();
        tables.evict_conflicting(definition);
        tables.check_conflicts(definition)?;
        let family = tables.families.get(&definition.name);
        let found = family.and_then(|family| family.dynamic_families.get((&registry.scope).into()));
        if let Some(found) = found.map(|entry| &entry.members) {
            let has_same_encoding =
                |nth| found.encoding(nth) == Encoding::nth(options.encodings, nth);
            if *found.config.label_names == *label_names
                && (0..label_names.len()).all(has_same_encoding)
            {
                found.warn_if_options_differ(options);
                return Ok(found.clone());
            }
            let existing = describe(definition, &found.config.label_names, found.config.encodings);
            let refused = describe(definition, &to_owned_names(label_names), options.encodings);
            return Err(Error::Conflict { existing, refused });
        }
        let allocation = Allocation::new(&mut slots, definition, 1)?;
        options
            .limit
            .get_or_insert_with(|| tables.settings.finalize_family_limit(&definition.name));
        let overflow_labels = tables.interner.intern_pairs(&[("overflow", "true")]);
        let registered = tables.family_unchecked(definition).definition.clone();
        let Tables { families, scopes, interner, .. } = &mut *tables;
        let family = families.get_mut(&definition.name).expect("made above");
        let contents = home_scope.contents(scopes);
        let home_scope = contents.scope.clone();
        let constant_labels = if registry.scope.len() == home_scope.labels.len() {
            home_scope.labels.clone()
        } else {
            interner.intern(&registry.scope)
        };
        let config = Config::new(label_names, options);
        // Share the configuration with the same metric in another scope, if the two are equal.
        let sibling = family.dynamic_families.iter().next().map(|entry| &entry.members.config);
        let config =
            sibling.filter(|other| ***other == config).cloned().unwrap_or_else(|| Arc::new(config));
        let overflow =
            new_series(registered, allocation, &home_scope, &constant_labels, overflow_labels);
        // The overflow series counts the label values beyond the limit. Pin it, so that it can be
        // unregistered only together with its family.
        overflow.registration().set(Flag::Pinned);
        home_scope.request_sweep();
        let members = Arc::new(Members::new(home_scope, constant_labels, config, overflow));
        family.dynamic_families.insert(DynamicFamily::new(members.clone()));
        contents.families.push(members.clone());
        Ok(members)
    }

    /// Logs a warning, once, if a later registration of the family requests a different limit or
    /// expiry.
    fn warn_if_options_differ(&self, requested: Options) {
        let differs = requested.limit.is_some_and(|limit| limit != self.config.limit)
            || requested.expire_after.is_some_and(|idle| Some(idle) != self.config.expire_after);
        // Relaxed: under the registry's lock.
        if differs && !self.has_warned.swap(true, Ordering::Relaxed) {
            let message = format!(
                "ignored `limit` or `expire_after`: the family {:?} is already registered with a \
                 limit of {} and an expiry of {:?}; use the same settings in each registration",
                self.definition.name, self.config.limit, self.config.expire_after
            );
            log_message(Level::Warn, message);
        }
    }

    /// Registers a `static` family in the global registry. The caller cannot handle an error, so a
    /// failure is logged and the family's updates are counted as rejected.
    #[cold]
    pub(crate) fn register_static(
        definition: &Definition,
        label_names: &[&str],
        options: Options,
    ) -> Arc<Members> {
        let registry = Registry::global();
        let error = match Self::register(registry, Vec::new(), definition, label_names, options) {
            Ok(members) if members.pin() => return members,
            // Pinning prevents unregistration, but another thread has already unregistered the
            // family. Register it again.
            Ok(_) => return Self::register_static(definition, label_names, options),
            Err(error) => error,
        };
        // The family was rejected. All its updates go to one slot, whose count is exported as
        // rejected.
        let held = registry.reject(definition, 1, error);
        let config = Arc::new(Config::new(label_names, options));
        let mut members = Members::new(registry.new_scope(), registry.scope.clone(), config, held);
        members.is_rejected = true;
        Arc::new(members)
    }

    /// Creates a family for the metric that `overflow` was allocated for.
    fn new(
        home_scope: Arc<Scope>,
        constant_labels: Labels,
        config: Arc<Config>,
        overflow: HeldSlot,
    ) -> Members {
        let definition = overflow.definition();
        Members {
            table: Table::new(),
            definition: definition.clone(),
            config,
            constant_labels,
            scale: DurationScale::of(definition),
            home_scope,
            removals: Default::default(),
            is_full: AtomicBool::new(false),
            lacks_slots: AtomicBool::new(false),
            is_overflow_exported: AtomicBool::new(false),
            pending_removals: AtomicU64::new(NO_REMOVALS),
            is_export_pending: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
            entries: Mutex::default(),
            overflow,
            overflowed_hashes: OnceBox::new(),
            has_ended: AtomicBool::new(false),
            is_pinned: AtomicBool::new(false),
            is_rejected: false,
        }
    }
}

/// Describes a family for an error message.
fn describe(definition: &Definition, label_names: &[String], encodings: &[Encoding]) -> String {
    match encodings {
        [] => format!("{definition} with labels {label_names:?}"),
        _ => format!("{definition} with labels {label_names:?} of the types {encodings:?}"),
    }
}

fn to_owned_names(label_names: &[&str]) -> Box<[String]> {
    label_names.iter().map(|name| name.to_string()).collect()
}
