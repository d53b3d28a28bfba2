//! The state that a new worker needs to resume a replay at the current time.

use crate::intent::NodeIntent;
use crate::protocol::{ReplayRequest, ReplayResumption, Request, Response};
use longhaul_shaping::timeline::ReplayGap;

const MAX_GAPS: usize = 32;

#[derive(Debug)]
pub(super) struct SavedReplay {
    order: ReplayRequest,
    start_ns: u64,
    /// The last apply request before the replay started, if any.
    previous_apply: Option<Request>,
    gaps: Vec<ReplayGap>,
}

impl SavedReplay {
    /// Creates the state of a replay that starts at `start_ns`. `previous_apply` is the last apply
    /// request before the replay.
    pub(super) fn new(
        order: ReplayRequest,
        start_ns: u64,
        previous_apply: Option<Request>,
    ) -> Self {
        Self {
            order,
            start_ns,
            previous_apply,
            gaps: Vec::new(),
        }
    }

    /// Replaces the rules on top of the steps with those of an apply `request`.
    pub(super) fn set_rules(&mut self, mut request: Request) {
        if let Request::Apply { intent, .. } = &mut request {
            intent.follows_timeline = false;
            NodeIntent::clone_from(&mut self.order.intent, intent);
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
    pub(super) fn resumed(&mut self, response: &Response) {
        if let Response::Switched(state) = response
            && !state.gaps.is_empty()
        {
            self.gaps.clone_from(&state.gaps);
        }
    }

    /// Returns the request that makes a worker resume the replay.
    pub(super) fn request(&self) -> Request {
        Request::TakeUp(Box::new(ReplayResumption {
            order: self.order.clone(),
            start_realtime_ns: self.start_ns,
            before: self.previous_apply.clone(),
            gaps: self.gaps.clone(),
        }))
    }

    /// Returns an apply request for the impairments that the replay specifies at `now_ns`, or
    /// `None` if there are none.
    pub(super) fn row(&self, now_ns: u64) -> Option<Request> {
        let order = &self.order;
        let number = order.latest(self.start_ns, now_ns);
        if number == 0 {
            return self.previous_apply.clone();
        }
        Some(Request::Apply {
            intent: order.intent.at_step(order.row(number)),
            backend: order.backend,
        })
    }
}

/// Returns `true` if an apply request changes the rules of a replay instead of ending it.
pub(super) fn continues_replay(request: &Request) -> bool {
    matches!(request, Request::Apply { intent, .. } if intent.follows_timeline)
}

/// Extracts the scheduled time of the last step change from the response to stopping a replay.
pub(super) fn last_switch_ns(response: &Response) -> Option<u64> {
    match response {
        Response::Switched(state) => Some(state.stamps.last()?.planned_ns),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, from_value, json};

    fn row(ms: u64) -> Value {
        json!({ "whole": { "paths": [{ "prefixes": ["10.0.0.2/32"], "impairment": { "delay": ms } }] } })
    }

    fn order() -> ReplayRequest {
        let steps = json!([{ "at": 0, "change": row(10) }, { "at": 100, "change": row(20) }]);
        let order = json!({ "steps": steps, "pace": { "length": 200, "repeat": "forever", "until": null }, "backend": "auto" });
        from_value(order).unwrap()
    }

    #[test]
    fn applied_row_depends_on_replay_time() {
        let before = json!({ "apply": { "intent": {}, "backend": "netem" } });
        let before: Request = from_value(before).unwrap();
        let replay = SavedReplay::new(order(), 1_000, Some(before.clone()));
        assert_eq!(replay.row(999), Some(before));
        assert_eq!(
            [1_000, 1_099, 1_100, 1_200, 9_999].map(|now| json!(replay.row(now))
                .pointer("/apply/intent/base/paths/0/impairment/delay")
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
        let request = json!(replay.request());
        assert_eq!(
            request["take_up"]["gaps"],
            json!([{ "why": "killed", "from_ns": 1_050 }])
        );
        assert!(longhaul_core::json::from_value::<Request>(request).is_ok());
        let gap = json!({ "why": "killed", "from_ns": 1_050, "until_ns": 1_070 });
        let response = json!({ "switched": { "phase": "running", "stamps": [], "gaps": [gap] } });
        replay.resumed(&from_value(response).unwrap());
        replay.lost("killed", 1_080);
        assert_eq!(
            json!(replay.request())["take_up"]["gaps"],
            json!([gap, { "why": "killed", "from_ns": 1_080 }])
        );
    }
}
