//! Whether the volumes have the size that their claims request. Kubernetes accepts a larger request at once, and grows the volume later.

use crate::kubernetes::{bytes, is_terminating, items, text};
use crate::status::Problem;
use serde_json::Value;

pub(crate) const RESIZE_FAILED: &str = "ResizeFailed";

/// Describes the first claim whose resize has failed, or else the first that is still too small.
pub(crate) fn resize_problem<'a>(claims: impl Iterator<Item = &'a Value>) -> Option<Problem> {
    claims.filter_map(problem_of).min_by_key(|(reason, _)| *reason != RESIZE_FAILED)
}

fn problem_of(claim: &Value) -> Option<Problem> {
    let (name, status) = (text(&claim["metadata"]["name"]), &claim["status"]);
    let (size, request) =
        (text(&status["capacity"]["storage"]), text(&claim["spec"]["resources"]["requests"]["storage"]));
    // An unbound claim has no capacity.
    if is_terminating(claim) || bytes(size).ok()? >= bytes(request).ok()? {
        return None;
    }
    let message_of = |types: &[&str]| {
        let mut holding = items(&status["conditions"]).filter(|it| it["status"] == "True");
        holding.find(|it| types.contains(&text(&it["type"]))).map(|it| text(&it["message"]))
    };
    let state = Some(text(&status["allocatedResourceStatuses"]["storage"]));
    let given_up = state.filter(|it| it.ends_with("Infeasible") || it.ends_with("Failed"));
    Some(match message_of(&["ControllerResizeError", "NodeResizeError"]).or(given_up) {
        Some(why) => (RESIZE_FAILED, format!("{name} cannot grow from {size} to {request}: {why}")),
        None => {
            let hint =
                message_of(&["FileSystemResizePending"]).map(|it| format!(": {it}")).unwrap_or_default();
            ("Resizing", format!("{name} is growing from {size} to {request}{hint}"))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn claim(name: &str, size: &str, mut status: Value) -> Value {
        status["capacity"] = json!({"storage": size});
        json!({"metadata": {"name": name}, "spec": {"resources": {"requests": {"storage": "2Gi"}}}, "status": status})
    }

    #[test]
    fn a_failed_resize_is_reported_before_one_that_is_under_way() {
        let error = json!({"conditions": [{"type": "ControllerResizeError", "status": "True", "message": "no quota"}]});
        let claims = [
            claim("grown", "2048Mi", error.clone()),
            claim("unbound", "", json!({})),
            claim("growing", "1Gi", json!({})),
            claim("failed", "1Gi", error),
            claim(
                "infeasible",
                "1Gi",
                json!({"allocatedResourceStatuses": {"storage": "NodeResizeInfeasible"}}),
            ),
        ];
        let report =
            |claims: &[Value]| resize_problem(claims.iter()).map(|(reason, why)| format!("{reason}: {why}"));
        assert_eq!(report(&claims[..2]), None);
        assert_eq!(report(&claims[..3]).unwrap(), "Resizing: growing is growing from 1Gi to 2Gi");
        assert_eq!(report(&claims).unwrap(), "ResizeFailed: failed cannot grow from 1Gi to 2Gi: no quota");
        assert!(report(&claims[4..]).unwrap().starts_with(RESIZE_FAILED));
    }
}
