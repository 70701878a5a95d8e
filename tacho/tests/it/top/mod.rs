//! `tacho top` in a real terminal, over a real cluster whose leaders are killed.
//!
//! With `TOP_PICTURE=FILE` (an absolute path), the test also saves the screenshot for `docs/`, with
//! a minute of data.

mod picture;
mod scale;
mod sentences;
mod terminal;

use std::path::Path;

use crate::common::command::tacho;
use crate::common::running::{Cluster, rules};
use terminal::{ENTER, RIGHT, Terminal, row_with, rows};
use test_support::loopback::free_address;
use vt100::Screen;

/// Starts a cluster under a light load. Its election alert fires for two of every six seconds.
fn start_cluster(address: &str, folder: &Path) -> Cluster {
    let mut arguments = rules(folder, "2s");
    arguments.push("--rate=200".to_owned());
    Cluster::start(address, "6s", &arguments)
}

fn top(url: &str) -> Terminal {
    Terminal::start(env!("CARGO_BIN_EXE_tacho"), &["top", url, "--range", "1m"], (120, 40))
}

/// Reads the generation, which is the snapshot's sequence number, from the heading.
fn generation(screen: &Screen) -> Option<u64> {
    let row = row_with(screen, &["generation "])?;
    row.split("generation ").nth(1)?.split(' ').next()?.parse().ok()
}

/// Returns the first line below the title of a panel, without the panels beside it.
fn first_line(screen: &Screen, title: &str) -> Option<String> {
    let rows = rows(screen);
    let title_border = format!("╭ {title} ");
    let (title_index, row) =
        rows.iter().enumerate().find(|(_, row)| row.contains(&title_border))?;
    let left_edge = row.split(&title_border).next()?.chars().count();
    let width = row.chars().skip(left_edge).position(|corner| corner == '╮')? + 1;
    Some(rows.get(title_index + 1)?.chars().skip(left_edge).take(width).collect())
}

/// Saves the screen if `TOP_PICTURE` is set, once there is a minute of data.
fn take_picture(terminal: &mut Terminal) {
    let Some(file) = std::env::var_os("TOP_PICTURE") else { return };
    terminal.wait("nearly a minute of data", |screen| generation(screen).filter(|now| *now > 50));
    terminal.wait_for_row(&["firing", "ElectionHeld"]);
    // Wait until the screen is no longer being redrawn.
    let (mut last, mut since) = (String::new(), std::time::Instant::now());
    terminal.wait("an unchanged screen", |screen| {
        let contents = screen.contents_formatted();
        if contents != last {
            last = contents;
            since = std::time::Instant::now();
        }
        (since.elapsed().as_millis() > 300).then_some(())
    });
    std::fs::write(file, picture::svg(&terminal.screen())).expect("the picture is written");
}

#[test]
#[ignore = "slow"]
fn top_follows_a_cluster_through_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let address = free_address().to_string();
    let cluster = start_cluster(&address, folder.path());
    let url = format!("http://{address}");
    let mut terminal = top(&url);

    // The first screen shows the health, the components and the panels.
    terminal.wait_for_row(&[&url, "generation"]);
    terminal.wait_for_row(&["consensus ", "metrics healthy", "network "]);
    for title in ["Role", "Term", "Entries committed per second"] {
        terminal.wait_for_row(&[&format!("╭ {title} ─")]);
    }
    let role = |screen: &Screen| {
        let line = first_line(screen, "Role")?;
        ["leader", "follower"].iter().any(|role| line.contains(role)).then_some(())
    };
    terminal.wait("a role", role);
    assert!(terminal.screen().alternate_screen() && !terminal.is_cooked());

    terminal.wait_for_row(&["group=demo/0 node=", "  id ", "raft_write_"]);

    // The values must keep changing.
    let first = terminal.wait("a generation", generation);
    terminal.wait("a later generation", |screen| generation(screen).filter(|now| *now > first + 1));
    let commit_line = |screen: &Screen| {
        first_line(screen, "Entries committed per second")
            .filter(|line| line.contains("/s") && line.contains('▇'))
    };
    let before = terminal.wait("commits", commit_line);
    terminal.wait("other commits", |screen| commit_line(screen).filter(|now| *now != before));

    // Killing a leader makes the election alert fire and resolve.
    terminal.wait_for_row(&["firing", "warning", "ElectionHeld", "An election was held"]);
    terminal.wait("the alert to resolve", |screen| {
        row_with(screen, &["firing", "ElectionHeld"]).is_none().then_some(())
    });
    take_picture(&mut terminal);

    terminal.press("?");
    terminal.wait_for_row(&["pause or resume"]);
    terminal.press("?");
    terminal.wait_without("pause or resume");

    // Switch to the next section, which is about Raft and not about the process, and enter an expression.
    terminal.press(RIGHT);
    terminal.wait_for_row(&["╭ In-sync replicas ─"]);
    terminal.wait_without("╭ Slowest operations");
    terminal.press("/");
    terminal.wait_for_row(&["PromQL: "]);
    terminal.press("sum(raft_running)");
    terminal.wait_for_row(&["PromQL: sum(raft_running)"]);
    terminal.press(ENTER);
    terminal.wait("an answer", |screen| {
        first_line(screen, "sum(raft_running)").filter(|line| line.ends_with(" 3│"))
    });
    // Erase the expression with Backspace (0x7f), which removes its panel.
    terminal.press(&format!("/{}{ENTER}", "\x7f".repeat(20)));
    terminal.wait_without("sum(raft_running)");

    // The smallest common terminal has one column of panels and still shows the key help.
    terminal.resize(80, 24);
    terminal.wait("a page of 80 columns", |screen| {
        let rows = rows(screen);
        let fits = |row: &String| row.starts_with('╭') && row.chars().nth(79) == Some('╮');
        (rows.len() == 24 && rows.iter().any(fits) && rows[23].contains("q quit")).then_some(())
    });

    terminal.press(" ");
    terminal.wait_for_row(&["PAUSED"]);
    terminal.press(" ");
    terminal.wait_without("PAUSED");

    // Suspend the process, resume it, kill it, and start a new one.
    cluster.process.signal(libc::SIGSTOP);
    terminal.wait_for_row(&["NO RESPONSE for "]);
    cluster.process.signal(libc::SIGCONT);
    terminal.wait_without("NO RESPONSE");
    let before = terminal.wait("a generation", generation);
    drop(cluster);
    terminal.wait_for_row(&["GONE"]);
    terminal.wait_for_row(&["Showing the last data received."]);
    let _cluster = start_cluster(&address, folder.path());
    terminal.wait("the new process", |screen| generation(screen).filter(|now| *now < before));
    terminal.wait_without("GONE");

    terminal.press("q");
    assert!(terminal.wait_for_end().success());
    // The program's last output may not have been read yet.
    terminal.wait("the main screen", |screen| (!screen.alternate_screen()).then_some(()));
    assert!(terminal.is_cooked());
}

#[test]
#[ignore = "slow"]
fn write_latency_is_the_first_panel_and_has_all_its_quantiles() {
    let mut command = tacho("raft --log memory --clients 2 --rate 200 --listen 127.0.0.1:0");
    let cluster = Cluster::spawn(command.args(["--rules", "off"]));
    let url = format!("http://{}", cluster.address);
    for size in [(80, 24), (130, 44)] {
        let terminal = Terminal::start(env!("CARGO_BIN_EXE_tacho"), &["top", &url], size);
        terminal.wait("the write latency", |screen| {
            let rows = rows(screen);
            let first = rows.iter().position(|row| row.starts_with('╭'))?;
            let starts = ["╭ Write latency ", "│p50 ", "│p99 ", "│p99.9 "];
            let mut panel = rows.get(first..first + 4)?.iter().zip(starts);
            panel.all(|(row, start)| row.starts_with(start)).then_some(())
        });
    }
}

#[test]
fn an_unreachable_address_gives_a_plain_error() {
    let url = format!("http://{}", free_address());
    let mut terminal = top(&url);
    assert_eq!(terminal.wait_for_end().code(), Some(1));
    let text = terminal.wait_for_row(&["cannot connect to"]);
    assert!(text.contains(&url) && !terminal.screen().alternate_screen(), "{text}");
}
