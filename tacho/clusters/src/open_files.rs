//! The limit on open files.

/// Raises the soft limit on open files to the hard limit, on Linux. If that fails or is not enough,
/// whatever cannot open a file reports the error.
pub fn raise_limit() {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Resource, getrlimit, setrlimit};
        let mut limit = getrlimit(Resource::Nofile);
        limit.current = limit.maximum;
        let _ = setrlimit(Resource::Nofile, limit);
    }
}
