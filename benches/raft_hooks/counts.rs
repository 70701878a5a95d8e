//! Fixed amounts of work, whose instructions `.ci/instructions` counts with callgrind.

use crate::openraft_nodes::{Pace, Start, Work, v0_9, v0_10};
use crate::variants::VARIANTS;
use crate::{assert_recorded, start_engine};
use std::hint::black_box;

/// Runs one case. For `raft`, its name gives the entries per `Ready`.
///
/// Prints the number of entries, or of nodes times ticks. For `raft`, the number of calls into the
/// storage follows.
pub fn run(case: &str, variant: &str) -> Result<(), String> {
    match case {
        "raft_1" => of_raft(variant, 1, 1_000),
        "raft_16" => of_raft(variant, 16, 100),
        "raft_256" => of_raft(variant, 256, 8),
        "raft_tick" => of_raft(variant, 0, 1_000),
        "openraft_0_9" => of_openraft(variant, v0_9::start),
        "openraft_0_10" => of_openraft(variant, v0_10::start),
        _ => Err(format!(
            "unknown case `{case}`; choose from raft_1, raft_16, raft_256, raft_tick, \
             openraft_0_9 and openraft_0_10"
        )),
    }
}

/// Callgrind counts only what runs inside this function.
#[inline(never)]
fn counted(work: &mut dyn FnMut()) {
    work();
    // Prevents a tail call, which callgrind could take for the end of the function.
    black_box(());
}

fn of_raft(name: &str, entries: usize, rounds: usize) -> Result<(), String> {
    let variant = VARIANTS.iter().find(|variant| variant.name == name).ok_or_else(|| {
        let names = Vec::from_iter(VARIANTS.iter().map(|variant| variant.name));
        format!("unknown variant `{name}`; choose from {}", names.join(", "))
    })?;
    let (registry, engine) = start_engine();
    let mut cluster = variant.start(false, &registry);
    let warm_up = rounds.min(200);
    (0..warm_up).for_each(|_| cluster.round(entries));
    let calls_before = cluster.storage_calls();
    counted(&mut || (0..rounds).for_each(|_| cluster.round(entries)));
    let calls = cluster.storage_calls() - calls_before;
    if variant.has_probe {
        assert_recorded(&engine, name, (warm_up + rounds) * entries);
    }
    println!("{} {calls}", rounds * if entries == 0 { 3 } else { entries });
    Ok(())
}

fn of_openraft(variant: &str, start: Start) -> Result<(), String> {
    const WARM_UP: usize = 200;
    const WRITES: usize = 500;
    let has_probe = match variant {
        "plain" => false,
        "adapter" => true,
        _ => return Err(format!("unknown variant `{variant}`; choose from plain, adapter")),
    };
    let (registry, engine) = start_engine();
    let mut write = start(has_probe.then_some(&registry), Pace::Counted, Work::default());
    write(WARM_UP);
    counted(&mut || write(WRITES));
    if has_probe {
        assert_recorded(&engine, variant, WARM_UP + WRITES);
    }
    println!("{WRITES}");
    Ok(())
}
