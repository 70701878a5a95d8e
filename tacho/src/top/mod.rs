//! `tacho top`: a running process in the terminal: health, alerts, and the panels that its bundles declare.
//!
//! `feed` asks the process, `view` is what it says, `state` is what the person looks at, `draw` draws both, `figures` writes numbers.
//! `bundles` describes the panels, `worst` selects and orders their series, and `alerts` groups alerts by cause.

mod alerts;
mod bundles;
mod draw;
mod feed;
mod figures;
mod state;
mod view;
mod worst;

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::SynchronizedUpdate as _;
use ratatui::crossterm::event::{self, Event, KeyEventKind};

use crate::access::{Access, DEFAULT_URL, duration, url};
use feed::Feed;
use state::{State, Wanted};
use view::View;

/// How often the process is asked.
const INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause after slow queries.
const LONGEST_INTERVAL: Duration = Duration::from_secs(2);
/// How long a key may wait until it is seen, when nothing else happens.
const PATIENCE: Duration = Duration::from_millis(50);
/// The size of a page that is not a terminal's.
const PAGE: (u16, u16) = (120, 48);

#[derive(Clone, Debug, Args)]
pub struct TopArgs {
    /// URL of the process: http:// or https://, including any path prefix before /api/v1, or
    /// `unix:` followed by a socket path.
    #[arg(value_name = "URL", default_value = DEFAULT_URL, value_parser = url)]
    pub url: String,

    /// Time range of the charts, such as `5m`.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m")]
    pub range: Duration,

    /// Print one screen and exit. This is the default when the output is not a terminal.
    #[arg(long)]
    pub once: bool,

    #[command(flatten)]
    pub access: Access,
}

/// Shows the process until the person has seen enough.
///
/// # Errors
/// The process does not answer at the beginning, or the terminal cannot be used.
pub fn run(args: &TopArgs) -> anyhow::Result<()> {
    let mut feed = Feed::new(args.access.backend(&args.url)?, &args.url);
    let mut state = State::new(args.range);
    // Here, so that a wrong address is told in words and not on a screen of its own.
    let first = feed.read(&state.wanted())?;
    if args.once || !io::stdout().is_terminal() {
        return print(&first, &mut state);
    }
    let (asked, questions) = mpsc::channel();
    let (said, answers) = mpsc::channel();
    std::thread::Builder::new()
        .name("tacho-feed".to_owned())
        .spawn(move || follow(&mut feed, &questions, &said))
        .context("cannot start a thread")?;
    let mut terminal = ratatui::try_init().context("cannot use the terminal")?;
    let shown = show(&mut terminal, first, &mut state, &asked, &answers);
    ratatui::restore();
    shown
}

/// Asks for what is wanted, each second and when that changes.
fn follow(feed: &mut Feed, questions: &Receiver<Wanted>, answers: &Sender<View>) {
    let Ok(mut wanted) = questions.recv() else { return };
    loop {
        let started = Instant::now();
        let view = feed.read(&wanted).unwrap_or_else(|error| feed.without(&error));
        if answers.send(view).is_err() {
            return;
        }
        // Slow queries are repeated less often, so that they do not keep the process busy.
        match questions.recv_timeout(started.elapsed().clamp(INTERVAL, LONGEST_INTERVAL)) {
            // The newest alone.
            Ok(next) => wanted = questions.try_iter().last().unwrap_or(next),
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn show(
    terminal: &mut ratatui::DefaultTerminal,
    mut view: View,
    state: &mut State,
    questions: &Sender<Wanted>,
    answers: &Receiver<View>,
) -> anyhow::Result<()> {
    let mut wanted = state.wanted();
    let lost = "the polling thread exited";
    questions.send(wanted.clone()).context(lost)?;
    let mut heard = Instant::now();
    loop {
        if let Some(newest) = answers.try_iter().last() {
            heard = Instant::now();
            if !state.is_paused() {
                view = newest;
            }
        }
        view.silence = heard.elapsed();
        state.fit(&view);
        // Shown at once by terminals that know how, and not as it comes.
        let drawn = io::stdout()
            .sync_update(|_| terminal.draw(|frame| draw::page(frame, &view, state)).map(drop));
        drawn.and_then(|drawn| drawn).context("cannot draw")?;
        if event::poll(PATIENCE).context("cannot read keyboard input")?
            && let Event::Key(key) = event::read().context("cannot read keyboard input")?
            && key.kind == KeyEventKind::Press
            && state.key(key, &view)
        {
            return Ok(());
        }
        if state.wanted() != wanted {
            wanted = state.wanted();
            questions.send(wanted.clone()).context(lost)?;
        }
    }
}

/// One page as plain text.
fn print(view: &View, state: &mut State) -> anyhow::Result<()> {
    state.fit(view);
    crate::terminal::print(&page(view, state, PAGE)?)
}

/// What a terminal of this size would show, without colours.
fn page(view: &View, state: &State, (width, height): (u16, u16)) -> anyhow::Result<String> {
    let mut terminal = Terminal::new(TestBackend::new(width, height))?;
    terminal.draw(|frame| draw::page(frame, view, state))?;
    let buffer = terminal.backend().buffer();
    let row = |y: u16| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
    let rows: Vec<String> = (0..height).map(|y| row(y).trim_end().to_owned()).collect();
    Ok(rows.join("\n").trim_end().to_owned() + "\n")
}

#[cfg(test)]
mod tests;
