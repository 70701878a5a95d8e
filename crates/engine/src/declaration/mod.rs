//! The data types that describe a bundle: its series, panels and alerts.
//!
//! They depend on neither registries nor handles. The public module [`declare`](crate::declare)
//! re-exports them, together with the items that the `bundle!` macro uses to register handles.

mod alert;
mod bundle;
#[cfg(feature = "markdown")]
mod markdown;
mod panel;
mod prefix;
pub mod scan;
mod series;
mod threshold;

pub use alert::{Alert, Condition};
pub use bundle::Bundle;
pub use panel::{Apart, Panel, PanelKind, PanelUnit, Target, Threshold, WINDOW};
pub use series::{Combine, Label, REMAINDER_VALUE, Series};
pub use threshold::{Bound, Severity};
