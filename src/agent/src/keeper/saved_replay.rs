//! The state that a new worker needs to resume a replay at the current time.

use serde_json::{Value, json};

use crate::protocol::{ReplayRequest, Request};
use longhaul_shaping::timeline::ReplayGap;

const MAX_GAPS: usize = 32;

#[derive(Debug)]
pub(super) struct SavedReplay {
    /// The timeline as unparsed JSON. It may be long, and is parsed only when needed.
    request_json: String,
    start_ns: u64,
    /// The last apply request before the replay started, if any.
    previous_apply: Option<Value>,
    gaps: Vec<ReplayGap>,
}

impl SavedReplay {
    /// Creates the state of a replay that starts at `start_ns`. `previous_apply` is the last apply
    /// request before the replay.
    pub(super) fn new(request_json: String, start_ns: u64, previous_apply: Option<Value>) -> Self {
        Self {
            request_json,
            start_ns,
            previous_apply,
            gaps: Vec::new(),
        }
    }

    /// Replaces the rules on top of the steps with those of an apply `request`.
    pub(super) fn set_rules(&mut self, mut request: Value) {
        let mut order: Value =
            longhaul_core::json::from_str(&self.request_json).unwrap_or_default();
        if let Some(Value::Object(first)) = order.pointer_mut("/steps/0/change/whole")
            && let Some(Value::Object(rules)) = request.pointer_mut("/apply/row/rules")
        {
            first.insert("rules".to_owned(), rules.clone().into());
            rules.remove("scope");
            self.request_json = order.to_string();
            self.previous_apply = Some(request);
        }
    }

    /// Restarts the replay at `start_ns`.
    pub(super) fn restart(&mut self, start_ns: u64) {
        self.start_ns = start_ns;
    }

    /// Records that the replay was interrupted at `now_ns` because the worker failed. Adds no new
    /// interruption if the previous one has not ended.
    pub(super) fn lost(&mut self, why: &str, now_ns: u64) {
        if self.gaps.last().is_none_or(|gap| gap.until_ns.is_some()) {
            self.gaps.push(ReplayGap {
                why: why.to_owned(),
                from_ns: now_ns,
                until_ns: None,
            });
        }
        if self.gaps.len() > MAX_GAPS {
            self.gaps.remove(0);
        }
    }

    /// Updates the recorded interruptions from the response of a worker that has resumed the
    /// replay.
    pub(super) fn resumed(&mut self, response: &Value) {
        if let Some(gaps) = response
            .pointer("/switched/gaps")
            .and_then(|gaps| longhaul_core::json::from_value(gaps.clone()).ok())
        {
            self.gaps = gaps;
        }
    }

    /// Returns the request that makes a worker resume the replay.
    pub(super) fn request(&self) -> Value {
        let order: Value = longhaul_core::json::from_str(&self.request_json).unwrap_or_default();
        json!({ "take_up": {
            "order": order, "start_realtime_ns": self.start_ns, "before": self.previous_apply, "gaps": self.gaps,
        } })
    }

    /// Returns an apply request for the impairments that the replay specifies at `now_ns`, or
    /// `None` if there are none.
    pub(super) fn row(&self, now_ns: u64) -> Option<Value> {
        let order: ReplayRequest = longhaul_core::json::from_str(&self.request_json).ok()?;
        let number = order.latest(self.start_ns, now_ns);
        if number == 0 {
            return self.previous_apply.clone();
        }
        let step = order.row(number);
        let row = match order.rules().ok()? {
            Some(overlay) => overlay.on(&step),
            None => step,
        };
        serde_json::to_value(Request::Apply {
            row,
            backend: order.backend,
        })
        .ok()
    }
}

/// Returns `true` if an apply request changes the rules of a replay instead of ending it.
pub(super) fn continues_replay(request: &Value) -> bool {
    request
        .pointer("/apply/row/rules/scope")
        .is_some_and(Value::is_string)
}

/// Extracts the scheduled time of the last step change from the response to stopping a replay.
pub(super) fn last_switch_ns(response: &Value) -> Option<u64> {
    response
        .pointer("/switched/stamps")?
        .as_array()?
        .last()?
        .get("planned_ns")?
        .as_u64()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn row(ms: u64) -> Value {
        json!({ "whole": { "paths": [{ "prefixes": ["10.0.0.2/32"], "impairment": { "delay": ms } }] } })
    }

    fn order() -> String {
        let steps = json!([{ "at": 0, "change": row(10) }, { "at": 100, "change": row(20) }]);
        json!({ "steps": steps, "pace": { "length": 200, "repeat": "forever", "until": null }, "backend": "auto" })
            .to_string()
    }

    #[test]
    fn applied_row_depends_on_replay_time() {
        let before = json!({ "apply": { "row": { "paths": [] }, "backend": "netem" } });
        let replay = SavedReplay::new(order(), 1_000, Some(before.clone()));
        assert_eq!(replay.row(999), Some(before));
        assert_eq!(
            [1_000, 1_099, 1_100, 1_200, 9_999].map(|now| replay
                .row(now)
                .unwrap()
                .pointer("/apply/row/paths/0/impairment/delay")
                .cloned()),
            [10, 10, 20, 10, 20].map(|ms| Some(json!(ms)))
        );
        assert_eq!(SavedReplay::new(order(), 1_000, None).row(0), None);
    }

    #[test]
    fn interruption_lasts_until_replay_resumes() {
        let mut replay = SavedReplay::new(order(), 1_000, None);
        replay.lost("killed", 1_050);
        replay.lost("killed again", 1_060);
        let request = replay.request();
        assert_eq!(
            request["take_up"]["gaps"],
            json!([{ "why": "killed", "from_ns": 1_050 }])
        );
        assert!(longhaul_core::json::from_value::<Request>(request).is_ok());
        let gap = json!({ "why": "killed", "from_ns": 1_050, "until_ns": 1_070 });
        replay.resumed(&json!({ "switched": { "phase": "running", "stamps": [], "gaps": [gap] } }));
        replay.lost("killed", 1_080);
        assert_eq!(
            replay.request()["take_up"]["gaps"],
            json!([gap, { "why": "killed", "from_ns": 1_080 }])
        );
    }
}
