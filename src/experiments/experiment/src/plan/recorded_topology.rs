//! Topologies that follow a recorded trace, such as one of `longhaul measure --append`.

use super::document::TopologyDocument;
use super::error::{PlanError, PlanErrorKind};
use super::file_reader::PlanFileReader;
use longhaul_core::units::Span;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::PathRule;
use longhaul_network::timeline::{is_trace, parse_trace};

/// The delays at the start of a trace, and their changes.
pub(super) struct Recording {
    pub(super) start: DelayMatrix,
    pub(super) changes: Vec<Located<(Span, PathRule)>>,
}

fn invalid(location: YamlLocation, message: impl std::fmt::Display) -> PlanError {
    (location, PlanErrorKind::Form(format!("{message}"))).into()
}

/// Reads the `matrix` of a topology, if it is a trace.
pub(super) fn read(
    document: &TopologyDocument,
    read: PlanFileReader,
) -> Result<Option<Recording>, PlanError> {
    let Some(Located { value: file, spot }) = &document.matrix else {
        return Ok(None);
    };
    let bytes = read(file)?;
    let Some(text) = str::from_utf8(&bytes).ok().filter(|text| is_trace(text)) else {
        return Ok(None);
    };
    if document.each.is_some() || document.scale.is_some() || document.add.is_some() {
        return Err(invalid(
            *spot,
            "`each`, `scale` and `add` do not apply to a trace; remove them",
        ));
    }
    let name = file.display().to_string();
    let trace = parse_trace(&name, text).map_err(|error| invalid(*spot, error))?;
    let (mut start, changes) = trace
        .as_rules()
        .map_err(|error| invalid(*spot, format!("{name}: {error}")))?;
    let length = trace.instants().last().copied().unwrap_or_default();
    start.remark(format!(
        "{name} is a trace of {length}; each trial follows it from its start until the trial ends"
    ));
    for note in trace.notes() {
        start.remark(format!("{name}: {note}"));
    }
    let changes = changes
        .into_iter()
        .map(|value| Located { value, spot: *spot });
    Ok(Some(Recording {
        start,
        changes: changes.collect(),
    }))
}

/// Returns the changes of the plan's trace, if it has one. They become events of its timeline.
pub(crate) fn changes(
    topologies: &[TopologyDocument],
    reader: PlanFileReader,
) -> Result<Vec<Located<(Span, PathRule)>>, PlanError> {
    // The errors of each topology are reported with it.
    let mut recordings = topologies
        .iter()
        .filter_map(|document| read(document, reader).ok()?);
    let changes = recordings
        .find(|recording| !recording.changes.is_empty())
        .map(|recording| recording.changes);
    match changes.unwrap_or_default() {
        changes if topologies.len() > 1 && !changes.is_empty() => Err(invalid(
            changes[0].spot,
            "a trace must be the plan's only topology, as all topologies share one timeline; compare \
             several with a `sweep` over `topologies.0.matrix`",
        )),
        changes => Ok(changes),
    }
}
