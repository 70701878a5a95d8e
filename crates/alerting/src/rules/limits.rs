//! Memory limits for rule files and recorded series. The other limits on rules are in
//! [`tachometer_support::limits`].

/// The maximum size of a rule file's text after YAML aliases are expanded and group labels are
/// copied into each rule. An expression counts as eight times its length, because a parsed
/// expression takes more memory than its text.
pub const MAX_RULE_FILE_EXPANDED_BYTES: usize = 16 << 20;
/// The maximum total size of a rule file's compiled regular expressions. Each counts as at least 16
/// KiB.
pub const MAX_RULE_FILE_REGEX_BYTES: usize = 256 << 20;
/// The maximum total size of the expanded text and compiled regular expressions in all rule files
/// of one configuration together. [`MAX_RULE_FILE_EXPANDED_BYTES`] and
/// [`MAX_RULE_FILE_REGEX_BYTES`] apply to each file on its own.
pub const MAX_RULE_FILES_EXPANDED_BYTES: usize = 512 << 20;
/// The maximum memory for the series and samples that rules record. This memory is also limited to
/// a quarter of the cgroup's memory limit, and by the process's memory budget.
pub const MAX_RECORDED_BYTES: usize = 256 << 20;
