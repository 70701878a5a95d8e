//! The time until an alert pages, for `raft` nodes whose groups share their series.
//!
//! `cargo bench --bench group_pages -- TACHO` needs the absolute path of `tacho`, and `prometheus` on the `PATH`.
//! Each fault has three processes and an [evaluator] of its own. So does each kind of routine work, which must
//! neither page nor get a wrong [diagnosis](diagnoses). All run side by side, for fourteen minutes. The times follow from
//! intervals and timeouts, so a debug build will do.
//!
//! `TACHO GROUPS TEXT...` sets the number of groups, and runs only the scenarios with any such text in their title.
//!
//! `cargo bench --bench group_pages -- cost GROUPS` measures the [cost] of monitoring the same nodes.

mod cost;
mod diagnoses;
mod disk;
mod evaluator;
mod node;
mod plan;
mod process;
mod scenario;

use evaluator::{FLEET_INTERVAL, PROMETHEUS_INTERVAL};
use plan::Plan;
use scenario::HEALTHY_FOR;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const GROUPS: usize = 300;
/// The first groups have a write in every tick.
const BUSY_GROUPS: usize = 10;
const FAULTY_GROUP: usize = 7;

fn group_name(group: usize) -> String {
    format!("orders/{group}")
}

/// Runs the scenarios whose title contains one of the `texts`, or all if there is none.
fn measure(tacho: &str, groups: usize, texts: &[String]) -> Result {
    if !node::GROUP_COUNTS.contains(&groups) {
        return Err(format!("the number of groups must be in {:?}", node::GROUP_COUNTS).into());
    }
    let mut plans = Plan::all();
    plans.retain(|plan| texts.is_empty() || texts.iter().any(|text| plan.title().contains(text)));
    if plans.is_empty() {
        return Err(format!("no scenario has any of {texts:?} in its title").into());
    }
    let election = node::TICK * node::ELECTION_TICKS as u32;
    println!("{groups} groups, {BUSY_GROUPS} of them busy; elections after {election:?} or more");
    println!(
        "Prometheus scrapes and evaluates every {PROMETHEUS_INTERVAL:?}, and the fleet every {FLEET_INTERVAL:?}. \
         Each of the two steps delays a page by up to that, by chance."
    );
    println!(
        "Each scenario begins with {HEALTHY_FOR:?} without a fault, in which no alert may fire."
    );
    if cfg!(debug_assertions) {
        println!("This is a debug build. The times follow from intervals, not from the CPU.");
    }
    let mut failures = Vec::new();
    std::thread::scope(|scope| {
        let mut runs = Vec::new();
        for plan in plans {
            runs.push((plan, scope.spawn(move || scenario::run(plan, tacho, groups))));
        }
        for (plan, run) in runs {
            if let Err(error) = run.join().unwrap_or_else(|_| Err("it panicked".into())) {
                failures.push(format!("{}: {error}", plan.title()));
            }
        }
    });
    if failures.is_empty() { Ok(()) } else { Err(failures.join("; ").into()) }
}

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    match &arguments[..] {
        [mode, groups] if mode == "cost" => cost::measure(groups.parse()?),
        [mode, id, ticks, groups, settings, socket, listener] if mode == "node" => {
            node::run(id.parse()?, ticks.parse()?, groups.parse()?, settings, [socket, listener])
        }
        [tacho] => measure(tacho, GROUPS, &[]),
        [tacho, groups, texts @ ..] => measure(tacho, groups.parse()?, texts),
        [] => Err("usage: cargo bench --bench group_pages -- /path/to/tacho [GROUPS [TEXT...]] | cost GROUPS".into()),
    }
}
