//! `tacho top`: shows a running process's health, alerts and panels in the terminal.
//!
//! `poller` polls the process, `view` holds the results, and `state` holds the user's selection.
//! `draw` and `draw_alerts` render them, and `format` formats numbers. `bundles` describes the
//! panels, `worst` selects and orders their series, and `alerts` groups alerts by cause.
//! `names` names the nodes, `slowest` describes the slowest operations, and `validators` lists those of a chain.

mod alerts;
mod bundles;
mod draw;
mod draw_alerts;
mod format;
mod names;
mod poller;
mod slowest;
mod state;
mod validators;
mod view;
mod worst;

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use clap::builder::ArgPredicate;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::SynchronizedUpdate as _;
use ratatui::crossterm::event::{self, Event, KeyEventKind};

use crate::access::{Access, DEFAULT_URL, duration, url};
use poller::Poller;
use state::{Selection, State};
use view::View;

/// The shortest interval between polls, used while queries are fast.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest interval between polls, used after slow queries.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait for a key before redrawing.
const KEY_POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// The screen's width and height, in characters, when it is printed as plain text.
const PLAIN_SIZE: (u16, u16) = (120, 48);

#[derive(Clone, Debug, Args)]
pub struct TopArgs {
    /// URL of the process: http:// or https://, including any path prefix before /api/v1, or
    /// `unix:` followed by a socket path.
    #[arg(value_name = "URL", value_parser = url)]
    #[arg(default_value = DEFAULT_URL, default_value_if("config", ArgPredicate::IsPresent, None))]
    pub url: Option<String>,

    /// Time range of the charts, such as `5m`.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m")]
    pub range: Duration,

    /// Print one screen and exit. This is the default when the output is not a terminal.
    #[arg(long)]
    pub once: bool,

    #[command(flatten)]
    pub access: Access,
}

/// Shows the process until the user quits.
///
/// # Errors
///
/// Fails if the process does not respond to the first poll, or the terminal cannot be used.
pub fn run(args: &TopArgs) -> anyhow::Result<()> {
    let backend = args.access.backend(args.url.as_deref())?;
    let mut poller = Poller::new(backend.clone(), backend.address());
    let mut state = State::new(args.range);
    // Poll before entering the alternate screen, so that a wrong address gives a plain error.
    let first_view = poller.poll(&state.selection())?;
    if args.once || !io::stdout().is_terminal() {
        return print(&first_view, &mut state);
    }
    let (selection_tx, selections) = mpsc::channel();
    let (view_tx, views) = mpsc::channel();
    std::thread::Builder::new()
        .name("tacho-feed".to_owned())
        .spawn(move || poll_loop(&mut poller, &selections, &view_tx))
        .context("cannot start a thread")?;
    let mut terminal = ratatui::try_init().context("cannot use the terminal")?;
    let result = event_loop(&mut terminal, first_view, &mut state, &selection_tx, &views);
    ratatui::restore();
    result
}

/// Polls the process every one to two seconds, and whenever the selection changes.
fn poll_loop(poller: &mut Poller, selections: &Receiver<Selection>, views: &Sender<View>) {
    let Ok(mut selection) = selections.recv() else { return };
    loop {
        let started = Instant::now();
        let view = poller.poll(&selection).unwrap_or_else(|error| poller.disconnected(&error));
        if views.send(view).is_err() {
            return;
        }
        // Slow queries are repeated less often, so that they do not keep the process busy.
        match selections.recv_timeout(started.elapsed().clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL))
        {
            // Only the latest selection matters.
            Ok(next) => selection = selections.try_iter().last().unwrap_or(next),
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Redraws the screen and handles keys until the user quits. Sends each new selection to the
/// polling thread, and receives new views from that thread.
fn event_loop(
    terminal: &mut ratatui::DefaultTerminal,
    mut view: View,
    state: &mut State,
    selections: &Sender<Selection>,
    views: &Receiver<View>,
) -> anyhow::Result<()> {
    let mut selection = state.selection();
    let disconnected = "the polling thread exited";
    selections.send(selection.clone()).context(disconnected)?;
    let mut last_response = Instant::now();
    loop {
        if let Some(newest) = views.try_iter().last() {
            last_response = Instant::now();
            if !state.is_paused() {
                view = newest;
            }
        }
        view.since_last_response = last_response.elapsed();
        state.clamp_to(&view);
        // A synchronized update prevents flicker on terminals that support it.
        io::stdout()
            .sync_update(|_| terminal.draw(|frame| draw::screen(frame, &view, state)).map(drop))
            .flatten()
            .context("cannot draw")?;

        if event::poll(KEY_POLL_TIMEOUT).context("cannot read keyboard input")?
            && let Event::Key(key) = event::read().context("cannot read keyboard input")?
            && key.kind == KeyEventKind::Press
        {
            let should_quit = state.handle_key(key, &view);
            if should_quit {
                return Ok(());
            }
        }
        if state.selection() != selection {
            selection = state.selection();
            selections.send(selection.clone()).context(disconnected)?;
        }
    }
}

/// Prints one screen as plain text.
fn print(view: &View, state: &mut State) -> anyhow::Result<()> {
    state.clamp_to(view);
    crate::terminal::print(&render_plain(view, state, PLAIN_SIZE)?)
}

/// Renders a screen of the given size, without colours.
fn render_plain(view: &View, state: &State, (width, height): (u16, u16)) -> anyhow::Result<String> {
    let mut terminal = Terminal::new(TestBackend::new(width, height))?;
    terminal.draw(|frame| draw::screen(frame, view, state))?;
    let buffer = terminal.backend().buffer();
    let row = |y: u16| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
    let rows: Vec<String> = (0..height).map(|y| row(y).trim_end().to_owned()).collect();
    Ok(rows.join("\n").trim_end().to_owned() + "\n")
}

#[cfg(test)]
mod tests;
