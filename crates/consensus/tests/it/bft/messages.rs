//! A fault of a chain is one page and at most four messages at a webhook.

use super::chain::{Chain, Fault};
use super::small;
use test_support::push::fake::FakeServer;
use test_support::run_isolated;

#[test]
#[ignore = "slow"]
fn a_fault_is_one_page_from_its_start_to_its_end() {
    let cases: [(usize, &[usize], Fault); 5] = [
        (0, &[2, 3], Fault::Gone),
        (1, &[2, 3], Fault::Gone),
        (4, &[2, 3], Fault::Gone),
        (1, &[0], Fault::SlowDisk),
        (4, &[0], Fault::StuckLoop),
    ];
    run_isolated(|| {
        for case @ (visible, faulty, fault) in cases {
            let webhook = FakeServer::always_ok("127.0.0.1:0");
            Chain::run_with_webhook(small(visible), Some(webhook.url()), |chain| {
                chain.run_for(30_000);
                faulty.iter().for_each(|id| chain.faults[*id] = fault);
                chain.run_for(45_000);
                chain.faults.fill(Fault::None);
                while !chain.firing().is_empty() {
                    assert!(chain.now_ms < 600_000, "{case:?}: {:?}", chain.firing());
                    chain.run_for(5_000);
                }
            });
            let requests = webhook.requests();
            let field = |body: &str, name: &str| {
                let (_, rest) = body.split_once(&format!("\"{name}\":\"")).unwrap();
                rest.split_once("\",\"").map_or(rest, |(value, _)| value).to_owned()
            };
            let all = |name| Vec::from_iter(requests.iter().map(|it| field(&it.body, name)));
            let (texts, mut groups, mut statuses) = (all("text"), all("groupKey"), all("status"));
            eprintln!("{case:?}: {texts:#?}");
            groups.dedup();
            statuses.dedup();
            assert!(texts.len() <= 4 && groups.len() == 1);
            assert_eq!(statuses, ["firing", "resolved"]);
            let fires =
                |line: &str| line.contains("[FIRING]") && line.contains("severity=critical");
            let mut pages = Vec::from_iter(texts.iter().map(|text| text.split("\\n").any(fires)));
            pages.dedup();
            assert_eq!(pages.iter().filter(|is_page| **is_page).count(), 1);
        }
    });
}
