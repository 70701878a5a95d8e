//! `/page/roles`: the labels that separate clusters, groups and nodes at `time`. This is private to the
//! dashboard and `tacho top`.

use super::parameters::time;
use super::{Api, Form, JsonResult, LabelRoles};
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
            "names": layout.naming().varying_labels(),
            "places": layout.places(),
            "doubt": layout.doubt(),
        });
        *self.layout.lock() = layout;
        Ok(roles.to_string())
    }

    /// Returns the roles for grouping alerts. This reads no series, so the operator's setting is
    /// applied to what the last call of `/page/roles` found, if there was one.
    pub(super) fn label_roles(&self) -> LabelRoles {
        let layout = self.layout.lock().clone();
        let mut names = layout.clusters();
        for (name, role) in self.rules.iter().flat_map(|rules| rules.label_roles()) {
            names.retain(|known| *known != name);
            if role == "cluster" {
                names.push(name);
            }
        }
        LabelRoles { clusters: names, naming: layout.naming() }
    }
}
