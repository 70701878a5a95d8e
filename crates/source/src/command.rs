//! The source that runs a program and reads its output.

#[cfg(unix)]
#[allow(unsafe_code)]
mod child;
#[cfg(unix)]
mod descendants;
mod kill_switch;
#[cfg(unix)]
mod orphans;
#[cfg(unix)]
mod process;

pub use kill_switch::KillSwitch;

use super::{Mapping, PageFormat, PollLimits, Samples, Source, SourceError, format};
#[cfg(unix)]
use process::{run, run_to_exit};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use tachometer_engine::Error;
use tachometer_net::secret::shown_program;

/// The error message on systems other than Unix.
const UNIX_ONLY: &str = "commands run in Unix process groups, which this system does not have; serve the output over HTTP instead";

#[cfg(not(unix))]
fn run(_: &mut CommandSource, _: &PollLimits) -> Result<Vec<u8>, SourceError> {
    Err(SourceError::failed(UNIX_ONLY))
}

#[cfg(not(unix))]
fn run_to_exit(_: &mut CommandSource, _: Duration, _: Option<&str>) -> Result<(), SourceError> {
    Err(SourceError::failed(UNIX_ONLY))
}

/// A source that runs a program and parses its output as Prometheus text, or as JSON with a
/// [`Mapping`].
///
/// Each poll starts the program directly, without a shell, as the leader of a new process group.
/// The program inherits this process's environment, and its standard input is empty.
///
/// If the program times out or exceeds the byte limit, its whole process group is killed. So it is
/// if the source is removed, or its [`Sources`](super::Sources) or engine is shut down, during a
/// poll. On Linux, so are the groups that its processes have started, as `su` and `timeout` do.
/// Daemons, and processes that outlive a complete poll, keep running. If the application inherits
/// them, as process 1 of a container does, a later poll reaps those in the program's session.
///
/// If the program exits with an error, the poll fails regardless of its output, and the error
/// message includes the last line of its standard error.
/// The application must not ignore `SIGCHLD`, because the system then discards the exit status and
/// every poll fails.
///
/// ```
/// use tachometer::source::{CommandSource, PollLimits, Source};
/// let mut count = CommandSource::new("count", "/bin/echo", ["files_open 12"])?;
/// let samples = count.poll(&PollLimits::default())?;
/// assert_eq!(samples.get("files_open", &[]).and_then(|series| series.as_number()), Some(12.0));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[cfg_attr(not(unix), allow(dead_code, reason = "no command runs"))]
pub struct CommandSource {
    name: String,
    program: PathBuf,
    arguments: Vec<OsString>,
    output: Output,
    #[cfg(unix)]
    orphans: orphans::Orphans,
}

/// How the program's output is parsed.
#[derive(Clone, Debug)]
enum Output {
    Metrics(PageFormat),
    Mapped(Box<Mapping>),
}

impl CommandSource {
    /// Creates a source that runs `program` with `arguments` and parses the output as Prometheus
    /// text.
    ///
    /// # Errors
    ///
    /// Returns an error if `program` is empty or not an absolute path. An absolute path is required
    /// so that `PATH` cannot affect which program runs. Also returns an error on Windows.
    pub fn new<A: Into<OsString>>(
        name: impl Into<String>,
        program: impl Into<PathBuf>,
        arguments: impl IntoIterator<Item = A>,
    ) -> Result<CommandSource, Error> {
        if cfg!(not(unix)) {
            return Err(Error::InvalidSetting { setting: "command", reason: UNIX_ONLY.to_owned() });
        }
        let program = program.into();
        if !program.is_absolute() {
            let program = shown_program(&program);
            let reason = format!(
                "{program:?} is not an absolute path; give the program's full path and each argument separately, because no shell is used"
            );
            return Err(Error::InvalidSetting { setting: "command", reason });
        }
        Ok(CommandSource {
            name: name.into(),
            program,
            arguments: arguments.into_iter().map(Into::into).collect(),
            output: Output::Metrics(PageFormat::Text),
            #[cfg(unix)]
            orphans: orphans::Orphans::default(),
        })
    }

    /// Parses the output in the given format.
    #[must_use]
    pub fn format(mut self, format: PageFormat) -> CommandSource {
        self.output = Output::Metrics(format);
        self
    }

    /// Parses the output as JSON and applies `mapping`.
    #[must_use]
    pub fn mapping(mut self, mapping: Mapping) -> CommandSource {
        self.output = Output::Mapped(Box::new(mapping));
        self
    }
}

impl Source for CommandSource {
    fn name(&self) -> &str {
        &self.name
    }

    fn poll(&mut self, limits: &PollLimits) -> Result<Samples, SourceError> {
        let stdout = run(self, limits)?;
        match &self.output {
            Output::Metrics(format) => format::parse(*format, &stdout, Some(limits)),
            Output::Mapped(mapping) => mapping.read_with_limits(&stdout, Some(limits)),
        }
    }
}

/// Runs the program of `command`, and discards its output. When the program exits or times out,
/// the rest of its process group is killed.
///
/// # Errors
///
/// Returns an error unless the program exits with 0 within `timeout`, and its standard
/// output contains `expected_text`.
pub fn run_command(
    command: &mut CommandSource,
    timeout: Duration,
    expected_text: Option<&str>,
) -> Result<(), SourceError> {
    run_to_exit(command, timeout, expected_text)
}
