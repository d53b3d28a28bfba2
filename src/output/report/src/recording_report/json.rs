//! The JSON document of a recording's report.

use serde::Serialize;

use longhaul_core::formats::{self, WithFormat};
use longhaul_core::outage_cause::OutageCause;

use super::sentences;
use crate::recording::{History, Incident, IncidentKind, IncidentState, Recency};
use crate::time_format::rfc3339;

#[derive(Serialize)]
struct Document<'a> {
    start: String,
    end: String,
    interval_s: Option<f64>,
    samples: u64,
    stopped: bool,
    dated_ahead: bool,
    incidents: Vec<IncidentEntry<'a>>,
}

#[derive(Serialize)]
struct IncidentEntry<'a> {
    kind: &'static str,
    paths: Vec<PathEntry<'a>>,
    start: String,
    end: Option<String>,
    wrong: bool,
    basis: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    before_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    during_ms: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    loss: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    text: String,
}

#[derive(Serialize)]
struct PathEntry<'a> {
    from: &'a str,
    to: &'a str,
}

/// Returns the period and all incidents as a JSON document.
pub fn json(history: &History) -> String {
    let incidents = history.incidents.iter();
    let document = Document {
        start: rfc3339(history.start),
        end: rfc3339(history.end),
        interval_s: history.interval.map(|interval| interval.as_secs_f64()),
        samples: history.samples,
        stopped: history.has_stopped(),
        dated_ahead: matches!(history.recency, Recency::Ahead { .. }),
        incidents: incidents.map(|incident| entry(history, incident)).collect(),
    };

    WithFormat {
        format: formats::RECORDING_REPORT,
        document,
    }
    .to_json()
}

fn entry<'a>(history: &'a History, incident: &Incident) -> IncidentEntry<'a> {
    let (kind, delays, loss) = match incident.kind {
        IncidentKind::Delay { before, during } => ("delay", Some([before, during]), None),
        IncidentKind::Loss { loss } => ("loss", None, Some(loss.as_f64())),
        IncidentKind::Outage => ("outage", None, None),
        IncidentKind::Gap | IncidentKind::Joined | IncidentKind::Left => ("gap", None, None),
    };
    let paths = incident.paths.iter().map(|&index| PathEntry {
        from: history.names[history.paths[index].from].as_str(),
        to: history.names[history.paths[index].to].as_str(),
    });

    IncidentEntry {
        kind,
        paths: paths.collect(),
        start: rfc3339(incident.period.start),
        end: (incident.state == IncidentState::Ended).then(|| rfc3339(incident.period.end)),
        wrong: incident.state == IncidentState::Wrong,
        basis: if incident.is_round_trip {
            "round_trip"
        } else {
            "one_way"
        },
        before_ms: delays.map(|[before, _]| before.as_millis_f64()),
        during_ms: delays.map(|[_, during]| during.as_millis_f64()),
        loss,
        cause: incident.cause.map(OutageCause::keyword),
        text: sentences::incident(history, incident),
    }
}
