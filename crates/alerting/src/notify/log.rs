//! The handler that writes a logfmt line for each state change.

use super::notification::{Notice, Notification};
use super::settings::DeliverySettings;
use crate::notify::limits::MAX_NOTIFY_LINE_BYTES;
use crate::rules::AlertState;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use tachometer_diagnosis::{Diagnosis, is_diagnosed};
use tachometer_engine::diagnostics::{escape, needs_escape};
use tachometer_net::delivery::{Outcome, Reason};
use tachometer_query::calendar::rfc3339_millis;
use tachometer_query::number::number_text;

/// The most alerts of one rule and one cause that get a line each, if they change together.
const MAX_SIMILAR_LINES: usize = 8;

/// A handler that writes a logfmt line for each alert that fires or resolves, to standard error or
/// another writer.
///
/// ```text
/// time=2026-11-21T16:47:01.000Z alert=NoLeader state=firing from=pending group=raft since=2026-11-21T16:46:51.000Z value=0 labels.group=orders annotations.summary="orders has had no leader for 10 s"
/// ```
///
/// If the alert has the diagnosis of a Raft cluster, the field `diagnosis` follows the time. If more
/// than eight alerts of a rule change together for one cause, the first stands for all of them, and
/// `annotations.similar_alerts` counts the others.
///
/// Control characters in labels and annotations are escaped, so each entry is exactly one line.
/// Lines are written on the handler's own thread, so a writer that blocks delays nothing else. A
/// failed write is retried from the byte at which it failed.
pub struct Log {
    writer: Box<dyn Write + Send>,
    pub(super) delivery: DeliverySettings,
    /// The notice that `line` was formatted from.
    current_notice: Option<Arc<Notice>>,
    /// The line that is being written, or was written last.
    line: Vec<u8>,
    /// The number of bytes of `line` that the writer has accepted.
    written_bytes: usize,
}

tachometer_engine::debug! { Log { delivery } }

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
        Log {
            writer: Box::new(writer),
            delivery: DeliverySettings::default(),
            current_notice: None,
            line: Vec::new(),
            written_bytes: 0,
        }
    }

    /// Writes the line for `notice`. If an earlier call failed for the same notice, continues where
    /// that call stopped.
    fn write_notice(&mut self, notice: &Arc<Notice>) -> io::Result<()> {
        if !self.current_notice.as_ref().is_some_and(|current| Arc::ptr_eq(current, notice)) {
            // The previous notice may have been dropped after a partial write. Finish its line.
            if self.written_bytes > 0 {
                self.finish_line()?;
            }
            self.current_notice = Some(notice.clone());
            self.line = format_line(notice).into_bytes();
            self.written_bytes = 0;
        }
        self.finish_line()
    }

    /// Writes the rest of `line`, and flushes the writer.
    fn finish_line(&mut self) -> io::Result<()> {
        while self.written_bytes < self.line.len() {
            match self.writer.write(&self.line[self.written_bytes..]) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(len) => self.written_bytes += len,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        self.writer.flush()
    }

    /// Makes one attempt to write `entries`, which for a log is always a single notice.
    pub(super) fn deliver(&mut self, entries: &[Notification]) -> Outcome {
        if let [Notification::Notice(notice)] = entries
            && let Err(error) = self.write_notice(notice)
        {
            return Outcome::failed(
                Reason::IncompleteWrite,
                format!("the log cannot be written: {error}"),
            );
        }
        Outcome::Delivered
    }
}

/// Replaces the notices of many alerts that change for one cause with the first of them.
pub(super) fn one_for_each_cause(notices: &[Arc<Notice>]) -> Vec<Arc<Notice>> {
    let keys = notices.iter().map(|notice| {
        let rule = (&notice.group, &notice.rule, notice.alert.labels.get("severity"));
        let diagnosis = Diagnosis::of(&notice.alert.annotations);
        // Without one, the groups of one process are taken to share a cause, such as a late snapshot.
        let process = diagnosis.is_none().then(|| notice.alert.labels.get("instance"));
        let is_shared = diagnosis.is_some() || is_diagnosed(&notice.rule);
        is_shared.then_some((rule, notice.from, notice.to, diagnosis, process))
    });
    let mut counts = HashMap::new();
    keys.clone().flatten().for_each(|key| *counts.entry(key).or_insert(0) += 1);
    let condense =
        |(notice, key): (&Arc<Notice>, Option<_>)| match key.and_then(|key| counts.get_mut(&key)) {
            None | Some(1..=MAX_SIMILAR_LINES) => Some(notice.clone()),
            Some(count) => {
                let others = std::mem::take(count).checked_sub(1)?.to_string();
                let mut first = Notice::clone(notice);
                first.alert.annotations = first.alert.annotations.with("similar_alerts", &others);
                Some(Arc::new(first))
            }
        };
    notices.iter().zip(keys).filter_map(condense).collect()
}

/// Formats a notice as a line, including the newline. If the line would be too long, its last
/// fields are replaced by `cut=true`.
fn format_line(notice: &Notice) -> String {
    let alert = &notice.alert;
    let since = match notice.to {
        AlertState::Pending => Some(alert.active_at_ms),
        _ => alert.fired_at_ms,
    };
    let name = alert.labels.get("alertname").unwrap_or(&notice.rule);
    let since = since.map(rfc3339_millis);
    let time = rfc3339_millis(notice.time_ms);
    let value = number_text(alert.value);
    let fields = [
        ("time", Some(&*time)),
        ("diagnosis", Diagnosis::of(&alert.annotations).map(|diagnosis| diagnosis.text)),
        ("alert", Some(name)),
        ("state", Some(notice.to.as_str())),
        ("from", Some(notice.from.as_str())),
        ("group", Some(&*notice.group)),
        ("since", since.as_deref()),
        ("value", Some(&*value)),
    ];
    let fields = fields.into_iter().filter_map(|(name, value)| Some(("", name, value?)));
    let labels = alert.labels.iter().filter(|(name, _)| *name != "alertname");
    let labels = labels.map(|(name, value)| ("labels.", name, value));
    let annotations = alert.annotations.iter().map(|(name, value)| ("annotations.", name, value));

    let mut line = String::new();
    for (prefix, name, value) in fields.chain(labels).chain(annotations) {
        let previous_len = line.len();
        push_pair(&mut line, prefix, name, value);
        if line.len() > MAX_NOTIFY_LINE_BYTES {
            line.truncate(previous_len);
            line.push_str(" cut=true");
            break;
        }
    }
    line.push('\n');
    line
}

/// Appends `{prefix}{name}={value}`, with the value quoted and escaped if necessary.
fn push_pair(line: &mut String, prefix: &str, name: &str, value: &str) {
    let separator = if line.is_empty() { "" } else { " " };
    let _ = write!(line, "{separator}{prefix}{}=", escape(name));
    let is_plain =
        |c: char| !c.is_whitespace() && !needs_escape(c) && !matches!(c, '"' | '=' | '\\');
    if !value.is_empty() && value.chars().all(is_plain) {
        line.push_str(value);
        return;
    }
    let quoted = value.replace('\\', r"\\").replace('"', r#"\""#);
    let _ = write!(line, "\"{}\"", escape(&quoted));
}
