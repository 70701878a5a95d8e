//! Registers a family with dynamic labels, or finds the existing one.

use super::encoding::in_declared_order;
use super::insert::new_series;
use super::overflow::enum_labels;
use super::{Config, DynamicFamily, NO_REMOVALS};
use crate::limits::DEFAULT_FAMILY_LIMIT;
use crate::logging::{Level, log_message};
use crate::options::{Encoding, Options};
use crate::registry::allocation::Allocation;
use crate::registry::bind::retry_after_reclaim;
use crate::registry::configure::{configured_buckets, configured_float_buckets};
use crate::registry::family::DynamicFamilyEntry;
use crate::registry::registration::Flag;
use crate::registry::scope::Scope;
use crate::registry::{Registration, Registry, SlotGuard, Tables};
use crate::{Buckets, Definition, Error, Kind, Unit};
use once_cell::race::OnceBox;
use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tachometer_kernel::locks;
use tachometer_kernel::table::Table;
use tachometer_model::definition::{DefinitionExt as _, explicit_definition};
use tachometer_model::durations::DurationScale;
use tachometer_model::layout::Labels;
use tachometer_model::summary::{self, SummarySettings};

/// The highest limit that a family stores. A process has fewer slots.
const HIGHEST_LIMIT: usize = u32::MAX as usize - 1;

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
        if kind == Kind::Summary {
            let precision = registry.precision_of(Kind::Histogram, &name, self.precision);
            let buckets = match self.buckets {
                Buckets::Summary(_) => self.buckets,
                _ => summary::summary_buckets(SummarySettings::new()),
            };
            let (kind, unit) = (Kind::FloatHistogram, summary::UNIT);
            return Definition { name, help, kind, unit, precision, buckets };
        }
        // Explicit bounds follow the settings of a float histogram, which they are exported as.
        let is_explicit = kind == Kind::Histogram && matches!(self.buckets, Buckets::Explicit(_));
        let exported_kind = if is_explicit { Kind::FloatHistogram } else { kind };
        let precision = registry.precision_of(exported_kind, &name, self.precision);
        if exported_kind == Kind::FloatHistogram {
            let configured = configured_float_buckets(registry, &name);
            let bounds = configured.unwrap_or(self.buckets).bounds(self.unit);
            let float = Definition { precision, ..explicit_definition(&name, &help, bounds) };
            if is_explicit {
                return Definition {
                    kind,
                    unit: self.unit,
                    buckets: Buckets::Explicit(bounds),
                    ..float
                };
            }
            return if self.is_whole { Definition { unit: Unit::None, ..float } } else { float };
        }
        let configured =
            if kind == Kind::Histogram { configured_buckets(registry, &name) } else { None };
        let buckets = configured.unwrap_or(self.buckets);
        Definition { name, help, kind, unit: self.unit, precision, buckets }
    }
}

impl Config {
    fn new(label_names: &[&str], options: Options) -> Config {
        let Options { encodings, expire_after, .. } = options;
        let label_names = label_names.iter().map(|name| name.to_string()).collect();
        Config { label_names, encodings, expire_after }
    }
}

impl DynamicFamily {
    /// Registers a family whose series carry `labels` and the labels of `registry`, or reuses an
    /// identical registration.
    pub(crate) fn register(
        registry: &Registry,
        labels: Vec<(String, String)>,
        definition: &Definition,
        label_names: &[&str],
        options: Options,
    ) -> Result<Arc<DynamicFamily>, Error> {
        let view = if labels.is_empty() { registry.clone() } else { registry.scope(labels)? };
        let label_names = &in_declared_order(&definition.name, label_names, options.encodings);
        retry_after_reclaim(|| {
            Self::try_register(registry, &view, definition, label_names, options)
        })
        .or_else(|error| {
            let unexported = registry.give_way(definition, error)?;
            // Once it has ended, the family discards its updates instead of counting them as overflow.
            Self::register(&unexported, Vec::new(), definition, label_names, options)
                .inspect(|family| family.unregister(None))
        })
    }

    /// Makes one attempt at [`DynamicFamily::register`]. `labelled_view` is `registry` with the
    /// constant labels added.
    fn try_register(
        registry: &Registry,
        labelled_view: &Registry,
        definition: &Definition,
        label_names: &[&str],
        options: Options,
    ) -> Result<Arc<DynamicFamily>, Error> {
        definition.check()?;
        // Validate the label names and their number once for all members, including the family's
        // own "overflow" label.
        let labels = label_names.iter().chain([&"overflow"]).map(|name| (*name, ""));
        labelled_view.checked_own_labels(labels, definition)?;
        for (name, encoding) in label_names.iter().zip(options.encodings) {
            encoding.check(name)?;
        }

        let mut slots = locks::setup();
        let mut tables = labelled_view.inner.lock();
        tables.claim_names(definition, registry.gives_way)?;
        if let Some(family) = tables.families.get(&definition.name)
            && let Some(existing) = family.dynamic_families.get((&labelled_view.scope).into())
        {
            existing.family.check_same_labels(label_names, options.encodings)?;
            existing.family.add_label_type(options.encodings);
            existing.family.warn_if_options_differ(options);
            let existing = existing.family.clone();
            tables.scopes.claim(registry.owner.as_ref(), existing.registration());
            return Ok(existing);
        }

        // Allocate the slots of the overflow series.
        let allocation = Allocation::new(&mut slots, definition, 1)?;
        let limit = match options.limit {
            None if options.follows_settings => tables.settings.configured.family_limit,
            None => tables.settings.finalize(&definition.name).family_limit,
            limit => limit,
        };
        let overflow_labels = tables.interner.intern_pairs(&[("overflow", "true")]);
        let shared_definition = tables.define(definition, registry.gives_way);
        let Tables { families, scopes, interner, .. } = &mut *tables;
        let family = families.get_mut(&definition.name).expect("made above");
        let contents = registry.contents(scopes);
        let scope = contents.scope.clone();
        let constant_labels = if labelled_view.scope.len() == scope.labels.len() {
            scope.labels.clone()
        } else {
            interner.intern(&labelled_view.scope)
        };

        // Share the configuration with the same metric in another scope, if the two are equal.
        let config = Config::new(label_names, options);
        let config = match family.dynamic_families.iter().next() {
            Some(sibling) if *sibling.family.config == config => sibling.family.config.clone(),
            _ => Arc::new(config),
        };

        let overflow =
            new_series(shared_definition, allocation, &scope, &constant_labels, overflow_labels);
        // The overflow series receives the updates for label values beyond the limit. Pin it, so
        // that it can be unregistered only together with its family.
        overflow.registration().set(Flag::Pinned);
        scope.request_sweep();
        let dynamic_family =
            Arc::new(DynamicFamily::new(scope, constant_labels, config, limit, overflow));
        family.dynamic_families.insert(DynamicFamilyEntry::new(dynamic_family.clone()));
        family.add_origin(Some(&dynamic_family));
        contents.families.push(dynamic_family.clone());
        contents.owners.claim(registry.owner.as_ref(), dynamic_family.registration());
        Ok(dynamic_family)
    }

    /// Returns the registration that stands for the family in the claims of its owners.
    pub(in crate::registry) fn registration(&self) -> &Arc<Registration> {
        self.overflow.registration()
    }

    /// Checks that a later registration of the family has the same label names, and compatible
    /// types.
    pub(in crate::registry) fn check_same_labels(
        &self,
        names: &[&str],
        encodings: &[Encoding],
    ) -> Result<(), Error> {
        let is_compatible =
            |index| self.encoding(index).is_compatible(Encoding::nth(encodings, index));
        if *self.config.label_names == *names && (0..names.len()).all(is_compatible) {
            return Ok(());
        }
        let existing = describe(&self.definition, &self.config.label_names, self.config.encodings);
        Err(Error::Conflict { existing, refused: describe(&self.definition, names, encodings) })
    }

    /// Returns the maximum number of members.
    pub(super) fn limit(&self) -> usize {
        self.chosen_limit().unwrap_or(DEFAULT_FAMILY_LIMIT)
    }

    /// Returns the limit that the family or the registry's settings have stated.
    pub(super) fn chosen_limit(&self) -> Option<usize> {
        let limit = self.limit.load(Ordering::Relaxed);
        (limit != encode_limit(None)).then_some(limit as usize)
    }

    /// Replaces the limit. Existing members stay. The caller holds [`locks::setup`].
    pub(in crate::registry) fn set_limit(&self, limit: Option<usize>) {
        if self.limit.swap(encode_limit(limit), Ordering::Relaxed) != encode_limit(limit) {
            // Relaxed: the next insertion compares with the limit under the lock.
            self.is_full.store(false, Ordering::Relaxed);
        }
    }

    /// Logs a warning, once, if a later registration of the family requests a different limit or
    /// expiry.
    fn warn_if_options_differ(&self, requested: Options) {
        let differs = requested.limit.is_some_and(|limit| limit.min(HIGHEST_LIMIT) != self.limit())
            || requested.expire_after.is_some_and(|idle| Some(idle) != self.config.expire_after);
        // Relaxed: under the registry's lock.
        if differs && !self.has_warned.swap(true, Ordering::Relaxed) {
            let message = format!(
                "ignored `limit` or `expire_after`: the family {:?} is already registered with a \
                 limit of {} and an expiry of {:?}; use the same settings in each registration",
                self.definition.name,
                self.limit(),
                self.config.expire_after
            );
            log_message(Level::Warn, message);
        }
    }

    /// Calls `register` for a `static` family of the global registry. The caller cannot handle an
    /// error, so a failure is logged and the family's updates are counted as rejected. The other
    /// arguments describe the family for that case.
    #[cold]
    pub(crate) fn register_static(
        definition: &Definition,
        label_names: &[&str],
        options: Options,
        register: &dyn Fn() -> Result<Arc<DynamicFamily>, Error>,
    ) -> Arc<DynamicFamily> {
        let registry = Registry::global();
        let error = match register() {
            Ok(dynamic_family) if dynamic_family.pin() => return dynamic_family,
            // Another thread unregistered the family before `pin` could prevent that, so register
            // the family again.
            Ok(_) => return Self::register_static(definition, label_names, options, register),
            Err(error) => error,
        };
        // The family was rejected. All its updates go to one slot, whose count is exported as
        // rejected.
        let guard = registry.reject(definition, 1, error);
        let config = Arc::new(Config::new(label_names, options));
        let mut dynamic_family = DynamicFamily::new(
            registry.new_scope(),
            registry.scope.clone(),
            config,
            options.limit,
            guard,
        );
        dynamic_family.is_rejected = true;
        Arc::new(dynamic_family)
    }

    /// Creates a family for the metric that `overflow` was allocated for.
    fn new(
        scope: Arc<Scope>,
        constant_labels: Labels,
        config: Arc<Config>,
        limit: Option<usize>,
        overflow: SlotGuard,
    ) -> DynamicFamily {
        let definition = overflow.definition();
        DynamicFamily {
            table: Table::new(),
            definition: definition.clone(),
            kept_labels: AtomicU32::new(enum_labels(config.encodings)),
            config,
            constant_labels,
            scale: DurationScale::of(definition),
            departures_at_sweep: AtomicU64::new(scope.dropped_handles()),
            scope,
            removals: Default::default(),
            is_full: AtomicBool::new(false),
            lacks_slots: AtomicBool::new(false),
            may_share_gauges: AtomicBool::new(false),
            limit: AtomicU32::new(encode_limit(limit)),
            is_overflow_exported: AtomicBool::new(false),
            pending_removals: AtomicU64::new(NO_REMOVALS),
            is_export_pending: AtomicBool::new(false),
            has_refused: AtomicBool::new(false),
            has_warned: AtomicBool::new(false),
            has_logged_label_count: AtomicBool::new(false),
            has_logged_shared_text: AtomicBool::new(false),
            members: Mutex::default(),
            overflow,
            overflowed: OnceBox::new(),
            has_ended: AtomicBool::new(false),
            is_pinned: AtomicBool::new(false),
            is_rejected: false,
        }
    }
}

fn encode_limit(limit: Option<usize>) -> u32 {
    limit.map_or(u32::MAX, |limit| limit.min(HIGHEST_LIMIT) as u32)
}

/// Describes a family for an error message.
fn describe(definition: &Definition, label_names: &[impl Debug], encodings: &[Encoding]) -> String {
    match encodings {
        [] => format!("{definition} with labels {label_names:?}"),
        _ => format!("{definition} with labels {label_names:?} of the types {encodings:?}"),
    }
}
