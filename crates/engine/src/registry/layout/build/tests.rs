//! Tests building a layout from scratch, in particular while the registry changes.

use super::*;
use crate::external::{ExternalValue, Origin, SeriesKey, Table};
use crate::registry::scan::CHUNK_LEN;
use crate::{Kind, Registry, Unit};
use tachometer_model::Definition;
use tachometer_model::definition::DefinitionExt as _;

const SERIES: usize = 3 * CHUNK_LEN;

fn counter(name: &str) -> Definition {
    Definition::new(name, "Counted.", Kind::Counter, Unit::None)
}

/// Returns the label `id`, padded with zeros so that the labels sort in numerical order.
fn id(id: usize) -> Vec<(String, String)> {
    vec![("id".to_owned(), format!("{id:05}"))]
}

fn layout(registry: &Registry, last: Option<&Arc<Layout>>, constant: &Labels) -> Arc<Layout> {
    current_layout(&registry.inner, last, constant, &Layout::default(), Duration::ZERO)
}

#[test]
fn series_can_be_added_after_each_chunk_and_appear_together_in_the_next_layout() {
    // The second case makes the build number wrap around.
    for build_number in [0, u8::MAX] {
        let registry = Registry::new();
        registry.inner.lock().build_number = build_number;
        for n in 0..SERIES {
            registry.bind(&counter("a_total"), &[id(1_000 + n)]).unwrap();
        }
        let mut reader = Reader::new(&registry.inner, Duration::ZERO);
        let (mut steps, mut copied) = (0, 0);
        while reader.step() {
            let total = reader.families[0].1.len();
            assert!(total - copied <= CHUNK_LEN);
            steps += 1;
            copied = total;
            // Add one series that sorts before the original ones, and one that sorts after them.
            registry.bind(&counter("a_total"), &[id(steps), id(9_000 + steps)]).unwrap();
        }
        let first = Arc::new(reader.finish(&Labels::default(), &Layout::default()));
        let labels: Vec<_> = first.series().map(|(_, series)| series.labels.to_vec()).collect();
        assert_eq!(labels, (1_000..1_000 + SERIES).map(id).collect::<Vec<_>>());
        let next = layout(&registry, Some(&first), &Labels::default());
        assert_eq!(next.scalars, SERIES + 2 * steps);
    }
}

#[test]
fn a_family_that_is_replaced_during_a_build_is_left_out() {
    let registry = Registry::new();
    let mut table = Table::new(&registry, Origin::Scraped);
    table.update(|update| {
        for labels in (0..SERIES).map(id) {
            let (key, value) = (SeriesKey::new("a_total", &labels), ExternalValue::Number(0.0));
            update.set(key, Kind::Counter, value, || (counter("a_total"), labels.clone()));
        }
    });
    let mut reader = Reader::new(&registry.inner, Duration::ZERO);
    // The first step starts the family, and the second copies one chunk of it.
    assert!(reader.step() && reader.step());
    assert!((1..=CHUNK_LEN).contains(&reader.families[0].1.len()));
    // The application's gauge evicts the external counter of the same name.
    registry.gauge("a_total", "Another metric.").unwrap();
    while reader.step() {}
    let first = Arc::new(reader.finish(&Labels::default(), &Layout::default()));
    assert!(first.families.is_empty());
    let next = layout(&registry, Some(&first), &Labels::default());
    assert_eq!(
        next.series().map(|(definition, _)| definition.kind).collect::<Vec<_>>(),
        [Kind::Gauge]
    );
}

#[test]
fn a_series_that_a_family_adopts_during_a_build_stays_in_the_layout() {
    let registry = Registry::new();
    registry.bind(&counter("a_total"), &[id(0), id(1)]).unwrap();
    let mut reader = Reader::new(&registry.inner, Duration::ZERO);
    let family: crate::FamilyOf<crate::Counter, [String; 1]> =
        registry.metric("a_total", "Counted.").keys(["id"]).family_of().unwrap();
    // The family adopts the existing series with these labels instead of creating another.
    family.at(["00001"]).inc();
    while reader.step() {}
    assert_eq!(reader.finish(&Labels::default(), &Layout::default()).scalars, 2);
}

#[test]
fn equal_label_sets_are_shared_with_and_without_constant_labels() {
    let registry = Registry::new().scope([("group", "1")]).unwrap();
    for name in ["a_total", "b_total"] {
        registry.bind(&counter(name), &[id(7)]).unwrap();
    }
    for constant in [Labels::default(), [("host".to_owned(), "a".to_owned())].into()] {
        let layout = layout(&registry, None, &constant);
        let [a, b] = [0, 1].map(|family| &layout.families[family].series[0].labels);
        // The two other labels are `group` and `id`.
        assert_eq!(a.len(), 2 + constant.len());
        assert_eq!(a.address(), b.address());
    }
}

#[test]
fn sort_keys_are_in_the_order_of_their_labels() {
    let texts = ["", "\0", "a", "a\0", "ab", "\u{10FFFF}"];
    let pairs = || texts.iter().flat_map(|a| texts.map(|b| (a.to_string(), b.to_owned())));
    let longer = pairs().map(|pair| Labels::from([pair, id(1).remove(0)]));
    let all: Vec<_> = pairs().map(|pair| Labels::from([pair])).chain(longer).collect();
    let sort_key = |labels| {
        let mut key = Vec::new();
        push_sort_key(labels, &mut key);
        key
    };
    for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
        assert_eq!(sort_key(a).cmp(&sort_key(b)), a.cmp(b), "{a:?} {b:?}");
    }
}
