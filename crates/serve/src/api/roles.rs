//! `/page/roles`: the labels that separate clusters, groups and nodes at `time`. This is private to the
//! dashboard and `tacho top`.

use super::parameters::time;
use super::{Api, Form, JsonResult};
use serde_json::json;
use tachometer_query::Context;

impl Api {
    pub(super) fn roles(&self, context: &Context, form: &Form) -> JsonResult {
        let time_ms = time(form, "time")?.unwrap_or_else(|| self.now_ms());
        let given = self.rules.as_ref().map(|rules| rules.label_roles()).unwrap_or_default();
        let earlier = self.layout.lock().clone();
        let layout = earlier.next(&*self.source, time_ms, context.settings(), &given)?;
        let roles = json!({
            "clusters": layout.clusters(),
            "groups": layout.groups(),
            "places": layout.places(),
            "doubt": layout.doubt(),
        });
        *self.layout.lock() = layout;
        Ok(roles.to_string())
    }
}
