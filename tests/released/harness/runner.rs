//! Runs a frozen program in its own process, which is another instance of the test binary.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use released::server::ask;

use super::{Result, root};

/// The environment variable that makes the test binary act as the named program.
pub const PROGRAM: &str = "RELEASED_PROGRAM";

pub fn run(program: &str) -> Result {
    let mut command = command(program)?;
    match program {
        "7d59e481/axum" => return check_axum(command),
        "7d59e481/files" => {
            let folders = [
                "data",
                "018ab02/data/files",
                "7362652c/data/files",
                "8fec224c/data/files",
                "041370af/data/files",
                "01cf7474/data/files",
                "f51e27e1/data/files",
                "c2d01f54/data/files",
                "90aa8470/data/files",
            ];
            return check_data(program, &folders);
        }
        "018ab02/recorded" => return check_data(program, &["018ab02/data/recorded"]),
        "7362652c/kinds" => {
            return check_data(
                program,
                &[
                    "7362652c/data/kinds",
                    "8fec224c/data/kinds",
                    "041370af/data/kinds",
                    "01cf7474/data/kinds",
                    "f51e27e1/data/kinds",
                    "c2d01f54/data/kinds",
                    "90aa8470/data/kinds",
                ],
            );
        }
        "8fec224c/slowest" => {
            return check_data(
                program,
                &[
                    "8fec224c/data/slowest",
                    "041370af/data/slowest",
                    "01cf7474/data/slowest",
                    "f51e27e1/data/slowest",
                    "c2d01f54/data/slowest",
                    "90aa8470/data/slowest",
                ],
            );
        }
        "01cf7474/incident" => return check_data(program, &["01cf7474/data/incident"]),
        "f51e27e1/unserved" => {
            return check_data(
                program,
                &["f51e27e1/data/unserved", "c2d01f54/data/unserved", "90aa8470/data/unserved"],
            );
        }
        "c2d01f54/soak" => {
            return check_data(program, &["c2d01f54/data/soak", "90aa8470/data/soak"]);
        }
        "7d59e481/event_store" => command.args(["--for", "0s"]),
        // Any longer soak asserts that a snapshot is made within 250 ms of wall time.
        "7d59e481/history_soak" => command.arg("0"),
        "7d59e481/hot_paths" => command.args(["group_4_counters_1_histogram", "1000"]),
        "018ab02/hot_paths" => command.args(["histogram_batch_of_64", "1000"]),
        "018ab02/service" => {
            command.args(["--for", "0"]).env("LISTEN", "127.0.0.1:0");
            command.env_remove("HISTORY").env_remove("WEBHOOK").env_remove("OTLP")
        }
        "7362652c/service" | "90aa8470/service" => {
            command.args(["--for", "0"]).env_remove("METRICS_CONFIG");
            command.env("TACHOMETER_LISTENER_ADDRESS", "127.0.0.1:0")
        }
        _ => &mut command,
    };
    run_to_success(&mut command)
}

fn command(program: &str) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.env(PROGRAM, program);
    Ok(command)
}

fn run_to_success(command: &mut Command) -> Result {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    let arguments: Vec<&OsStr> = command.get_args().collect();
    let [out, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    Err(format!("{} with the arguments {arguments:?}\n{out}{error}", output.status).into())
}

/// Runs a program on each directory of frozen data, and then on data that the program has just
/// written.
fn check_data(program: &str, folders: &[&str]) -> Result {
    for folder in folders {
        run_to_success(command(program)?.arg(root().join(folder)))?;
    }
    let folder = tempfile::tempdir()?;
    // The programs expect pushed series without `instance`: see the README.
    run_to_success(
        command(program)?.arg("write").arg(folder.path()).env("TACHOMETER_INSTANCE", ""),
    )?;
    run_to_success(command(program)?.arg(folder.path()))
}

/// A child process that is killed on drop.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // An error means that it has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends requests to the `axum` example, which serves until it is killed.
fn check_axum(mut command: Command) -> Result {
    let mut server = Running(command.arg("127.0.0.1:0").stdout(Stdio::piped()).spawn()?);
    let mut url = String::new();
    BufReader::new(server.0.stdout.as_mut().ok_or("stdout is not piped")?).read_line(&mut url)?;
    let address = url.trim_start_matches("http://").split_once('/');
    let address = address.ok_or(format!("expected a URL, got {url:?}"))?.0.parse()?;
    assert_eq!(ask(address, "/hello", "")?, (200, "hello\n".to_owned()));
    let (_, metrics) = ask(address, "/internal/metrics", "")?;
    assert!(metrics.contains("\nhellos_total{service=\"hello\"} 1\n"), "{metrics}");
    Ok(())
}
