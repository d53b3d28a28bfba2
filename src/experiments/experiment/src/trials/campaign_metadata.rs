//! The content of `campaign.json`: the digests, figures and notes that a run derives from its plan,
//! and the state of `--until-decided`.
//!
//! A digest covers the plan's values, the seed and the files that the plan names. It catches trials
//! that were mixed up by mistake, and is no protection against forgery.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::resolved_plan::Plan;
use crate::plan::document::{PlanDocument, SweepAxisDocument, TIMELINE};
use crate::plan::field_path::{EVERY_ENTRY, in_impairment_file};
use crate::plan::kind_section::parse;
use crate::plan::value_override::applied;
use crate::plan::{
    Claim, CustomFigure, DocumentTree, PlanOverride, TrialId, infinite_bounds, plain_text, sweep,
};
use longhaul_core::random::fnv1a;
use longhaul_core::units::Moment;

/// The fields of a plan that do not change what a trial does.
const IRRELEVANT: [&str; 8] = [
    "trial",
    "name",
    "question",
    "repetitions",
    "sweep",
    "claims",
    "figures",
    "mainFigure",
];

/// The identity of a run's inputs, and the state of its sequential test.
///
/// `digests` has one entry per sweep point. Digests ignore the fields that do not affect a trial,
/// such as repetitions and claims, so results stay valid when the plan grows.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CampaignMetadata {
    /// A digest of each sweep point's inputs. A point that equals the plan as written has the same
    /// digest as that plan.
    pub(crate) digests: Vec<String>,
    /// The values that the swept fields have in the plan as written, if all of them are known.
    pub(crate) written: Vec<(String, String)>,
    /// The bounds on claimed differences, keyed by claim index.
    pub(crate) margins: BTreeMap<usize, JsonBounds>,
    pub(crate) figures: Vec<CustomFigure>,
    #[serde(rename = "mainFigure", skip_serializing_if = "Option::is_none")]
    pub(crate) main_figure: Option<String>,
    #[serde(rename = "eventLabels", skip_serializing_if = "Vec::is_empty")]
    pub(crate) event_labels: Vec<(Moment, String)>,
    /// The notes on the plan's networks, which are caveats of the report.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) notes: Vec<String>,
    /// Number of times that `--until-decided` has evaluated the claims; 0 without that option.
    pub(crate) look: u32,
    /// While strategies are being added to a run, the digests of the plan without them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former: Vec<String>,
}

/// Bounds as they are written in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct JsonBounds(#[serde(with = "infinite_bounds")] (f64, f64));

impl CampaignMetadata {
    /// Derives the outline from a valid plan. `scripts` holds the digests of the files that its
    /// programs use.
    pub(crate) fn new(plan: &Plan, scripts: &BTreeMap<String, String>) -> Self {
        Self::with_strategies(usize::MAX, plan, scripts)
    }

    /// Like [`Self::new`], for the plan with only its first `count` strategies.
    pub(crate) fn with_strategies(
        count: usize,
        plan: &Plan,
        scripts: &BTreeMap<String, String>,
    ) -> Self {
        Self::read(plan, scripts, count).unwrap_or_default()
    }

    fn read(plan: &Plan, scripts: &BTreeMap<String, String>, strategies: usize) -> Option<Self> {
        let overrides: Vec<_> = plan.settings.iter().map(PlanOverride::from_words).collect();
        let text = applied(&parse(plan.text.as_bytes()).ok()?, &overrides).ok()?;
        let document: PlanDocument = parse(text.as_bytes()).ok()?;
        let mut tree: DocumentTree = parse(text.as_bytes()).ok()?;
        tree.insert("seed", document.seed().into());
        if let Some(DocumentTree::List(entries)) = tree.part_mut("strategies") {
            entries.truncate(strategies);
        }
        // Digests are stored, so these marks cannot change.
        if plan.draws.vary() || plan.has_faults {
            tree.insert("redraw", "nodes".into());
        }
        if plan.draws.vary_order() {
            tree.insert("redraw", "nodes and order".into());
        }
        if let DocumentTree::Fields(fields) = &mut tree {
            fields.retain(|(name, _)| !IRRELEVANT.contains(&name.as_str()));
            fields.sort_by(|(a, _), (b, _)| a.cmp(b));
        }
        if let Some(DocumentTree::List(entries)) = tree.part_mut(TIMELINE) {
            for entry in entries {
                if let DocumentTree::Fields(fields) = entry {
                    fields.retain(|(name, _)| name != "label");
                }
            }
        }
        let varied = if document.sweep.is_empty() {
            Vec::new()
        } else {
            sweep::varied(&tree, &document.sweep).ok()?
        };
        let mut texts = vec![tree.to_string()];
        texts.extend(varied.iter().map(|point| point.text.clone()));
        let mut digests = digests(&texts, plan, scripts);

        let tree: Value = longhaul_core::json::from_str(&texts[0]).ok()?;
        let written: Vec<_> = document
            .sweep
            .iter()
            .map(|axis| written_value(axis, &tree, plan))
            .collect::<Option<_>>()
            .unwrap_or_default();
        if let Some(twin) = varied.iter().position(|point| point.values == written) {
            let (first, swept) = digests.split_first_mut()?;
            swept[twin].clone_from(first);
        }
        Some(Self {
            digests,
            written,
            margins: plan
                .claims
                .iter()
                .enumerate()
                .filter_map(|(index, claim)| Some((index, JsonBounds(claim.margin?))))
                .collect(),
            figures: plan.figures.clone(),
            main_figure: document.main_figure.clone(),
            event_labels: plan.event_labels.clone(),
            notes: plan.notes(),
            look: 0,
            former: Vec::new(),
        })
    }

    /// Adds their margins to the claims of `plan.json`.
    pub(crate) fn restore_margins(&self, claims: &mut [Claim]) {
        for (index, claim) in claims.iter_mut().enumerate() {
            claim.margin = self.margins.get(&index).map(|bounds| bounds.0);
        }
    }

    /// Returns the sweep point that is identical to the plan as written, if any.
    pub(crate) fn twin(&self) -> Option<usize> {
        (1..self.digests.len()).find(|point| self.digests[*point] == self.digests[0])
    }

    /// Returns the first trial that has the same inputs as `id`.
    pub(crate) fn original(&self, id: TrialId) -> TrialId {
        if self
            .digests
            .get(id.point)
            .is_some_and(|digest| *digest == self.digests[0])
        {
            TrialId { point: 0, ..id }
        } else {
            id
        }
    }

    /// Returns the digest of a trial's inputs. It does not depend on the index of the trial's sweep
    /// point.
    pub(crate) fn digest(&self, id: TrialId) -> Option<String> {
        let point = self.digests.get(id.point)?;
        Some(hex(
            format!("{point} {}", TrialId { point: 0, ..id }).bytes()
        ))
    }

    /// Returns, for each sweep point, the indices of the matching points in `other`. Returns `None`
    /// if a point has no match.
    pub(crate) fn points_in(&self, other: &Self) -> Option<Vec<Vec<usize>>> {
        let mut points: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let digests = if other.former.is_empty() {
            &other.digests
        } else {
            &other.former
        };
        for (point, digest) in digests.iter().enumerate() {
            points.entry(digest).or_default().push(point);
        }
        let found = self
            .digests
            .iter()
            .map(|digest| points.get(digest.as_str()).cloned());
        found
            .collect::<Option<Vec<_>>>()
            .filter(|found| !found.is_empty())
    }
}

fn hex(bytes: impl Iterator<Item = u8>) -> String {
    format!("{:016x}", fnv1a(bytes))
}

/// Returns a digest for each sweep point. It covers the point's version of the plan (in `texts`)
/// and the plan's input files, except those that only other points use.
fn digests(texts: &[String], plan: &Plan, scripts: &BTreeMap<String, String>) -> Vec<String> {
    let files: Vec<_> = plan
        .files
        .iter()
        .map(|(path, bytes)| {
            let name = Value::from(path.to_string_lossy()).to_string();
            let is_named = texts.iter().any(|text| text.contains(&name));
            (name, is_named, hex(bytes.iter().copied()))
        })
        .collect();
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    let mut digests = Vec::new();
    for text in texts {
        // A sweep may list the same values twice, in which case both points are run.
        let earlier = seen.entry(text).or_default();
        let hashes = files
            .iter()
            .filter(|(name, is_named, _)| !is_named || text.contains(name))
            .map(|(.., hash)| hash)
            .chain(scripts.values())
            .flat_map(|hash| hash.bytes());
        digests.push(hex(text
            .bytes()
            .chain(hashes)
            .chain(earlier.to_string().bytes())));
        *earlier += usize::from(digests.len() > 1);
    }
    digests
}

/// Returns a sweep axis' label, and its name for the value that the plan as written has.
fn written_value(
    axis: &SweepAxisDocument,
    plan_tree: &Value,
    plan: &Plan,
) -> Option<(String, String)> {
    let path = &axis.vary.value;
    let value = match in_impairment_file(path) {
        None => lookup(plan_tree, path)?.clone(),
        Some((index, inner)) => {
            let topology = lookup(&plan_tree["topologies"], index)?;
            let file: Value = parse(
                plan.files
                    .get(Path::new(topology["impairments"].as_str()?))?,
            )
            .ok()?;
            topology["set"].get(inner).or(lookup(&file, inner))?.clone()
        }
    };
    let values = &axis.over.value.0;
    let name = match values.iter().find(|(_, other)| *other == value) {
        Some((name, _)) => name.clone(),
        None if values
            .iter()
            .all(|(name, other)| *name == plain_text(other)) =>
        {
            plain_text(&value)
        }
        None => return None,
    };
    Some((axis.label.as_ref().unwrap_or(path).clone(), name))
}

/// Returns the value at `path`. With `*`, all entries must have the same one.
fn lookup<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    if path.is_empty() {
        return Some(value);
    }
    let (part, rest) = path.split_once('.').unwrap_or((path, ""));
    match value {
        Value::Array(entries) if part == EVERY_ENTRY => {
            let first = lookup(entries.first()?, rest)?;
            entries
                .iter()
                .all(|entry| lookup(entry, rest) == Some(first))
                .then_some(first)
        }
        Value::Array(entries) => lookup(entries.get(part.parse::<usize>().ok()?)?, rest),
        _ => lookup(value.get(part)?, rest),
    }
}
