//! Health: what rules and checks say, rolled up, with time moved by hand; checks that hang and panic, and the answers over HTTP.

mod checks;
mod degraded;
mod http;
mod limits;
mod rules;
mod stale;
mod stand;
mod stragglers;
