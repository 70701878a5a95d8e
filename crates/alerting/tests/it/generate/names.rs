//! The uids and file names of dashboards, and the names of rule files.

use std::collections::HashSet;
use tachometer::Gauge;
use tachometer::declare::Alert;
use tachometer::generate::{self, Dashboard};

fn uid(dashboard: &Dashboard) -> String {
    dashboard.to_json()["uid"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_valid_and_distinct(dashboards: &[Dashboard]) {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let (mut uids, mut files) = (HashSet::new(), HashSet::new());
    for dashboard in dashboards {
        let (uid, file) = (uid(dashboard), dashboard.file_name());
        assert!(uid.len() <= 40 && uid.bytes().all(is_allowed), "{uid}");
        assert!(file.len() <= 255 && !file.starts_with('-'), "{file}");
        assert!(uids.insert(uid.clone()), "{uid} occurs twice");
        assert!(files.insert(file.clone()), "{file} occurs twice");
    }
}

#[test]
fn short_ascii_titles_keep_their_readable_names() {
    let shipped = generate::grafana(&tachometer::catalogue::declarations());
    let names = ["consensus", "network", "storage", "system", "event-store", "nodes", "fleet"];
    let uids: Vec<_> = shipped.iter().map(uid).collect();
    assert_eq!(uids, names.map(|name| format!("tachometer-{name}")));
    // This title has 29 characters, which is all that fits in a uid after the prefix.
    let longest = Dashboard::new("Replicated order book: writes");
    assert_eq!(uid(&longest), "tachometer-replicated-order-book--writes");
    assert_eq!(longest.file_name(), "replicated_order_book__writes.json");
}

/// Links to dashboards contain these hashes, so they must be the same in every release.
#[test]
fn long_and_non_ascii_titles_get_stable_names() {
    let long = Dashboard::new("Replicated order book storage engine");
    assert_eq!(uid(&long), "tachometer-replicated-o_002247751baaf97e");
    assert_eq!(long.file_name(), "replicated_order_book_storage_engine.json");
    let german = Dashboard::new("Größe");
    assert_eq!(uid(&german), "tachometer-gr--e_4c88a0d1784f06ba");
    assert_eq!(german.file_name(), "gr__e-4c88a0d1784f06ba.json");
}

#[test]
fn long_and_non_ascii_titles_get_distinct_names() {
    let mut titles =
        ["存储", "网络", "Größe", "Grüße", "Gr  e", "🙂", "🙃"].map(String::from).to_vec();
    // These lengths surround the limits: 29 bytes of a title fit in a uid, and 250 in a file name.
    for length in [28, 29, 30, 249, 250, 400] {
        titles.extend(["a", "b", "é"].map(|last| "x".repeat(length) + last));
    }
    assert_valid_and_distinct(&titles.into_iter().map(Dashboard::new).collect::<Vec<_>>());
}

macro_rules! bundle_with_title {
    ($name:ident, $title:literal) => {
        tachometer::bundle! {
            /// A bundle with one alert.
            pub struct $name("own_", $title) {
                /// The length of the queue.
                pub length: Gauge = "length"
                    => asks("Is the queue long?"),
                       alert(Alert::when("QueueLong", "own_length > 1")
                           .summary("The queue is long")
                           .description("It has {{ $value }} entries.")
                           .action("Add workers."));
            }
        }
    };
}

bundle_with_title!(Spaced, "Order book");
bundle_with_title!(Hyphenated, "order-book");
bundle_with_title!(Fleet, "Fleet");
bundle_with_title!(Storage, "存储");
bundle_with_title!(Network, "网络");

#[test]
fn files_that_are_generated_together_never_share_a_name() {
    let bundles = [
        Spaced::declaration(),
        Hyphenated::declaration(),
        Spaced::declaration_as("second_"),
        Spaced::declaration_as("third_"),
        Fleet::declaration(),
        Storage::declaration(),
        Network::declaration(),
    ];
    let dashboards = generate::grafana(&bundles);
    // There is one dashboard for each bundle, and the built-in fleet dashboard.
    assert_eq!(dashboards.len(), bundles.len() + 1);
    assert_valid_and_distinct(&dashboards);
    assert_eq!(uid(&dashboards[0]), "tachometer-order-book");

    let rules = generate::rules(&bundles).unwrap();
    assert_eq!(rules[0].name(), "order_book.yml");
    assert_eq!(rules.iter().map(|file| file.name()).collect::<HashSet<_>>().len(), bundles.len());
}
