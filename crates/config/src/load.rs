//! Reads a configuration from text or a file, and from the environment.

use super::check::Inputs;
use super::document::{TomlError, to_config};
use super::files::resolve_paths;
use super::overrides::{Variable, apply_variables, attribute_error, overriding_variables};
use super::schema::Setting as _;
use super::{BackendFlags, Config, ConfigError};
use crate::limits::MAX_CONFIG_BYTES;
use std::ffi::OsString;
use std::path::Path;
use tachometer_support::input::{read_at_most, text::decoded};
use toml::de::DeTable;

/// A configuration that has been read and checked.
struct LoadedConfig {
    config: Config,
    /// The names of the environment variables that overrode a key.
    variables: Vec<String>,
    /// The commands that cannot be run. They are checked only with [`Inputs::Read`].
    program_errors: Vec<ConfigError>,
}

impl LoadedConfig {
    fn description(&self) -> String {
        let mut description = self.config.describe(&self.variables);
        #[cfg(all(feature = "history", feature = "rules"))]
        description.push_str(&self.config.rule_warnings());
        for error in &self.program_errors {
            description += &format!("warning: {}\n", error.reason);
        }
        description
    }
}

impl Config {
    /// Parses and validates a TOML configuration. Unlike [`Config::load`], this
    /// does not read the environment.
    ///
    /// # Errors
    /// Returns an error, with the line number, if `text` is not valid TOML or has an unknown key or
    /// an invalid value.
    pub fn parse(text: &str) -> Result<Config, ConfigError> {
        parse(text, None, None, None, &[]).map(|loaded| loaded.config)
    }

    /// Loads the file at `path`, or uses the defaults if `path` is `None`, and
    /// applies overrides from the environment.
    ///
    /// Relative paths in the file are resolved against its directory first, and then against the
    /// working directory.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read, is larger than
    /// [`MAX_CONFIG_BYTES`], or is invalid (see [`Config::parse_with`]).
    pub fn load(path: Option<&Path>) -> Result<Config, ConfigError> {
        load(path, None, None, Inputs::Skip).map(|loaded| loaded.config)
    }

    /// Loads and fully checks the configuration file at `path`, including overrides from the
    /// environment. Returns the configuration and a description of what it would do.
    ///
    /// Use this to check a configuration before starting a process with it. Secrets are resolved
    /// and referenced files are read, but the description includes the contents of neither. It has
    /// a warning for each command whose program cannot be run.
    ///
    /// # Errors
    /// See [`Config::load_checked`].
    pub fn check_file(path: impl AsRef<Path>) -> Result<(Config, String), ConfigError> {
        let loaded = load(Some(path.as_ref()), None, None, Inputs::Read)?;
        let description = loaded.description();
        Ok((loaded.config, description))
    }

    /// Like [`Config::check_file`], but a program that cannot be run is an error. This is for
    /// `tacho config check`, and is not part of the public API.
    #[doc(hidden)]
    pub fn check_file_and_programs(path: &Path) -> Result<String, ConfigError> {
        let loaded = load(Some(path), None, None, Inputs::Read)?;
        match loaded.program_errors.first() {
            Some(error) => Err(error.clone()),
            None => Ok(loaded.description()),
        }
    }

    /// Like [`Config::load`], but also runs the checks of [`Config::check_for_startup`].
    ///
    /// `address` is used for the listener if neither the file nor the environment sets one.
    ///
    /// # Errors
    /// Returns the errors of [`Config::load`] and [`Config::check_for_startup`], with line
    /// numbers.
    pub fn load_checked(path: Option<&Path>, address: Option<&str>) -> Result<Config, ConfigError> {
        load(path, address, None, Inputs::Read).map(|loaded| loaded.config)
    }

    /// Parses `text` and applies overrides from `environment`. Returns the configuration and the
    /// names of the variables that were applied.
    ///
    /// The variable `TACHOMETER_SECTION_KEY` sets `key` in `[section]`. The variable's value is
    /// parsed as TOML, or used as a plain string if that fails. An empty variable is treated as
    /// unset. Variables with another prefix are ignored, as are those that Kubernetes sets for a
    /// service named `tachometer` (see [`service_variables`](super::service_variables)).
    ///
    /// ```
    /// use tachometer::config::Config;
    /// let environment = [("TACHOMETER_ENGINE_INTERVAL", "250ms"), ("PATH", "/bin")];
    /// let (config, names) = Config::parse_with("", environment)?;
    /// assert_eq!(config.engine.interval.to_string(), "250ms");
    /// assert_eq!(names, ["TACHOMETER_ENGINE_INTERVAL"]);
    /// # Ok::<(), tachometer::config::ConfigError>(())
    /// ```
    ///
    /// # Errors
    /// Returns the errors of [`Config::parse`]. If a variable matches no key or has an invalid
    /// value, returns an error that names the variable.
    pub fn parse_with<K: Into<OsString>, V: Into<OsString>>(
        text: &str,
        environment: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(Config, Vec<String>), ConfigError> {
        let environment = environment.into_iter().map(|(key, value)| (key.into(), value.into()));
        let LoadedConfig { config, variables, .. } =
            parse(text, None, None, None, &overriding_variables(environment))?;
        Ok((config, variables))
    }
}

impl BackendFlags {
    /// Like [`Config::load`], with these values in place of their keys.
    pub fn load(&self, path: Option<&Path>) -> Result<Config, ConfigError> {
        load(path, None, Some(self), Inputs::Skip).map(|loaded| loaded.config)
    }

    /// Returns the defaults with these values, whatever the environment says.
    pub fn alone(&self) -> Result<Config, ConfigError> {
        parse("", None, None, Some(self), &[]).map(|loaded| loaded.config)
    }
}

/// Loads the file at `path`, if there is one, and the process's environment. With [`Inputs::Read`],
/// this also runs the checks of [`Config::check_for_startup`]. `address` replaces the listener's
/// default address.
fn load(
    path: Option<&Path>,
    address: Option<&str>,
    flags: Option<&BackendFlags>,
    inputs: Inputs,
) -> Result<LoadedConfig, ConfigError> {
    let in_file = |error| ConfigError { file: path.map(Path::to_owned), ..error };
    let text = path.map(read).transpose().map_err(in_file)?.unwrap_or_default();
    let variables = overriding_variables(std::env::vars_os());
    // An error without a position comes from an environment variable, not from the file.
    let mut loaded = parse(&text, path.and_then(Path::parent), address, flags, &variables)
        .map_err(|error| if error.place.is_some() { in_file(error) } else { error })?;
    if inputs == Inputs::Read {
        let result = loaded.config.check_startup_requirements();
        result.map_err(|error| in_file(error.with_position_in(&text)))?;
        for error in loaded.config.program_errors() {
            loaded.program_errors.push(in_file(error.with_position_in(&text)));
        }
    }
    Ok(loaded)
}

/// Parses `text` and applies the overrides in `variables`. A relative path in `text` is resolved
/// against `directory` if the file exists there. `address` replaces the listener's default address.
fn parse(
    text: &str,
    directory: Option<&Path>,
    address: Option<&str>,
    flags: Option<&BackendFlags>,
    variables: &[Variable],
) -> Result<LoadedConfig, ConfigError> {
    let to_config_error = |error: Box<TomlError>| ConfigError::from_toml_error(text, &error);

    // Deserialize the unchanged document first, so that errors quote values as they were written.
    let mut document =
        DeTable::parse(text).map_err(|error| to_config_error(error.into()))?.into_inner();
    let mut config = to_config(&document).map_err(to_config_error)?;
    if let Some(directory) = directory {
        resolve_paths(directory, Config::SHAPE, &mut document);
    }
    let overrides = apply_variables(&mut document, variables)?;
    if directory.is_some() || !overrides.is_empty() {
        config = to_config(&document).map_err(to_config_error)?;
    }
    let listener = document.get("listener");
    let has_address = listener.is_some_and(|section| section.get_ref().get("address").is_some());

    if let Some(flags) = flags {
        flags.clone().apply(&mut config.history);
    }
    if !has_address && let Some(address) = address {
        address.clone_into(&mut config.listener.address);
    }

    config
        .check_sections(Inputs::Skip)
        .map_err(|error| attribute_error(error, &overrides, text))?;
    let variables = overrides.into_iter().map(|variable| variable.name).collect();
    Ok(LoadedConfig { config, variables, program_errors: Vec::new() })
}

/// Reads and decodes the file at `path`, which may have at most [`MAX_CONFIG_BYTES`].
fn read(path: &Path) -> Result<String, ConfigError> {
    let file = std::fs::File::open(path).map_err(|error| {
        ConfigError::new(format!(
            "the file cannot be opened: {error}; `tacho config example` prints one to start from"
        ))
    })?;
    let text = read_at_most(file, MAX_CONFIG_BYTES)
        .map_err(|error| ConfigError::new(format!("the file cannot be read: {error}")))?
        .ok_or_else(|| {
            ConfigError::new(format!("the file is longer than {MAX_CONFIG_BYTES} bytes"))
        })?;
    decoded(&text).map_err(ConfigError::new)
}
