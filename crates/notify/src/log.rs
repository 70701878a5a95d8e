//! A line in a log for each change, as logfmt.

use super::notice::Notice;
use super::own::Failure;
use super::pace::Pace;
use super::queue::Notification;
use super::worker::{Deliver, Outcome};
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::time::Duration;
use tachometer_engine::diagnostics::{escape, needs_escape};
use tachometer_limits::MAX_NOTIFY_LINE_BYTES;
use tachometer_query::calendar::rfc3339_millis;
use tachometer_query::number::number_text;
use tachometer_rules::AlertState;

/// A handler that writes a logfmt line for each alert that fires or resolves, to standard error or
/// another writer.
///
/// ```text
/// time=2026-11-21T16:47:01.000Z alert=NoLeader state=firing from=pending group=raft since=2026-11-21T16:46:51.000Z value=0 labels.group=orders annotations.summary="orders has had no leader for 10 s"
/// ```
///
/// Control characters in labels and annotations are escaped, so each entry is exactly one line.
/// Lines are written on the handler's own thread, so a writer that blocks delays nothing else. A
/// failed write is retried from the byte at which it failed.
pub struct Log {
    writer: Box<dyn Write + Send>,
    pub(super) pace: Pace,
    /// What the line is about that is being written.
    of: Option<Arc<Notice>>,
    /// That line, which a failure may have cut in two.
    line: Vec<u8>,
    written: usize,
}

tachometer_engine::debug! { Log { pace } }

impl Default for Log {
    fn default() -> Log {
        Log::new()
    }
}

impl Log {
    /// Creates a handler that writes to standard error.
    pub fn new() -> Log {
        Log::to(io::stderr())
    }

    /// Creates a handler that writes to `writer` and flushes it after each line.
    ///
    /// ```
    /// use std::fs::File;
    /// use tachometer::notify::Log;
    /// # let path = std::env::temp_dir().join(format!("tachometer-doc-{}.log", std::process::id()));
    /// let handler = Log::to(File::options().create(true).append(true).open(&path)?);
    /// # std::fs::remove_file(path)?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn to(writer: impl Write + Send + 'static) -> Log {
        let (writer, pace) = (Box::new(writer), Pace::default());
        Log { writer, pace, of: None, line: Vec::new(), written: 0 }
    }

    fn tell(&mut self, notice: &Arc<Notice>) -> io::Result<()> {
        if !self.of.as_ref().is_some_and(|of| Arc::ptr_eq(of, notice)) {
            // Of one that was given up meanwhile, what was begun is ended.
            if self.written > 0 {
                self.write()?;
            }
            self.of = Some(notice.clone());
            self.line = line(notice).into_bytes();
            self.written = 0;
        }
        self.write()
    }

    fn write(&mut self) -> io::Result<()> {
        while let Some(rest) = self.line.get(self.written..).filter(|rest| !rest.is_empty()) {
            match self.writer.write(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.written += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.writer.flush()
    }
}

impl Deliver for Log {
    fn deliver(&mut self, entries: &[Notification], _: Duration) -> Outcome {
        let Some(Notification::Notice(notice)) = entries.first() else { return Outcome::Arrived };
        match self.tell(notice) {
            Ok(()) => Outcome::Arrived,
            Err(error) => {
                let said = format!("the log cannot be written: {error}");
                Outcome::Failed { why: Failure::Write, said, asked: None }
            }
        }
    }
}

/// The line about a change, with its end.
fn line(notice: &Notice) -> String {
    let alert = &notice.alert;
    let since = match notice.to {
        AlertState::Pending => Some(alert.active_at_ms),
        _ => alert.fired_at_ms,
    };
    let name = alert.labels.get("alertname").unwrap_or(&notice.rule);
    let since = since.map(rfc3339_millis);
    let (time, value) = (rfc3339_millis(notice.time_ms), number_text(alert.value));
    let head = [
        ("time", Some(&*time)),
        ("alert", Some(name)),
        ("state", Some(notice.to.as_str())),
        ("from", Some(notice.from.as_str())),
        ("group", Some(&*notice.group)),
        ("since", since.as_deref()),
        ("value", Some(&*value)),
    ];
    let head = head.into_iter().filter_map(|(name, value)| Some(("", name, value?)));
    let labels = alert.labels.iter().filter(|(name, _)| *name != "alertname");
    let labels = labels.map(|(name, value)| ("labels.", name, value));
    let annotations = alert.annotations.iter().map(|(name, value)| ("annotations.", name, value));
    let mut line = String::new();
    for (of, name, value) in head.chain(labels).chain(annotations) {
        let before = line.len();
        pair(&mut line, of, name, value);
        if line.len() > MAX_NOTIFY_LINE_BYTES {
            line.truncate(before);
            line.push_str(" cut=true");
            break;
        }
    }
    line.push('\n');
    line
}

fn pair(line: &mut String, of: &str, name: &str, value: &str) {
    let blank = if line.is_empty() { "" } else { " " };
    let _ = write!(line, "{blank}{of}{}=", escape(name));
    let is_plain =
        |c: char| !c.is_whitespace() && !needs_escape(c) && !matches!(c, '"' | '=' | '\\');
    if !value.is_empty() && value.chars().all(is_plain) {
        line.push_str(value);
        return;
    }
    let quoted = value.replace('\\', r"\\").replace('"', r#"\""#);
    let _ = write!(line, "\"{}\"", escape(&quoted));
}
