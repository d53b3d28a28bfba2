//! Plans and their claims.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use longhaul_formats::ReadError;
use longhaul_network::compat::{ToEngine, mirror, released, serialized};

use crate::kind_traits::{SweepPoint, Trial};
use crate::plan::{
    self as engine, CrossCheckBound, DrawDefault, PlanError, PlanOverride, SweepPointSelection,
    TestbedLabels,
};
use crate::time_scale::TimeScale;
use crate::trials;

subset! {
    #[derive(Debug, Clone)]
    pub struct Plan: trials::Plan {
        pub name: String,
        pub question: String,
        pub testbed: TestbedLabels,
        pub seed: u64,
        pub repetitions: u32,
        pub time_scale: TimeScale,
        pub points: Vec<SweepPoint>,
        pub claims: Vec<Claim>,
        pub cross_check: Vec<CrossCheckBound>,
        pub folder: PathBuf,
        pub files: BTreeMap<PathBuf, Vec<u8>>,
        pub text: String,
        pub settings: Vec<(String, String)>,
    }
}

/// Replaces a point's scenario by its released type, if the kind has one.
pub struct ScenarioConversion(pub fn(&mut SweepPoint));

inventory::collect!(ScenarioConversion);

impl Plan {
    pub fn load(
        path: &Path,
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, PlanError> {
        Self::load_with(path, &[], read)
    }

    pub fn load_with(
        path: &Path,
        overrides: &[PlanOverride],
        read: impl Fn(&Path) -> Result<Vec<u8>, ReadError>,
    ) -> Result<Self, PlanError> {
        let mut plan = trials::Plan::load_drawing(DrawDefault::Once, path, overrides, read)?;
        for conversion in inventory::iter::<ScenarioConversion> {
            plan.points.iter_mut().for_each(conversion.0);
        }
        Ok(released(plan))
    }

    pub fn trials(&self) -> impl Iterator<Item = Trial<'_>> {
        // Loading the plan again is slow, and only this field changes the released draws.
        let mut texts = self
            .settings
            .iter()
            .map(|(path, _)| path)
            .chain([&self.text]);
        let redraws = texts.any(|text| text.contains("redraw")) && self.complete().redraws_layout();
        trials::trials(&self.points, self.seed, self.repetitions, redraws)
    }

    /// Converts to the engine's plan. The fields that this type lacks are read again from its text,
    /// or take their defaults if the caller has made that invalid.
    pub(super) fn complete(&self) -> trials::Plan {
        let overrides: Vec<_> = self.settings.iter().map(PlanOverride::from_words).collect();
        let read = |file: &Path| {
            if file.as_os_str().is_empty() {
                return Ok(self.text.clone().into_bytes());
            }
            let kept = self.files.get(file).cloned();
            kept.map_or_else(|| longhaul_formats::read_bytes(&self.folder.join(file)), Ok)
        };
        let base = trials::Plan::load_drawing(DrawDefault::Once, Path::new(""), &overrides, read)
            .unwrap_or_default();
        trials::Plan {
            claims: claims_over(&self.claims, &base.claims),
            ..self.over(base)
        }
    }
}

subset! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Claim: engine::Claim {
        pub id: Option<String>,
        pub source: Option<Source>,
        pub says: String,
        pub deviation: Option<String>,
        pub expectation: Expectation,
        pub request: Option<String>,
        pub topology: Option<String>,
        pub at: Option<SweepPointSelection>,
    }
}

/// Converts claims, and takes the further fields of each from the claim at its index in `base`.
pub(super) fn claims_over(claims: &[Claim], base: &[engine::Claim]) -> Vec<engine::Claim> {
    claims
        .iter()
        .enumerate()
        .map(|(index, claim)| claim.over(base.get(index).cloned().unwrap_or_default()))
        .collect()
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Source: exact engine::ClaimSource {
        pub paper: String,
        pub place: Option<String>,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq)]
    pub enum Expectation: engine::ExpectedResult {
        Between { metric: String, of: String, bounds: (f64, f64) },
        Above { metric: String, of: String, than: String },
        Below { metric: String, of: String, than: String },
        Growth { metric: String, of: String, from: String, bounds: (f64, f64) },
        Rise { metric: String, of: String, from: Vec<(String, String)>, bounds: (f64, f64) },
        Ratio { metric: String, of: String, over: String, bounds: (f64, f64) },
        Crossing { metric: String, of: String, with: String, over: String, bounds: (f64, f64) },
        NotTestable(reason: String),
    }
}

serialized!(Claim, Source, Expectation);

impl Expectation {
    pub fn metric(&self) -> Option<&str> {
        match self {
            Self::Between { metric, .. }
            | Self::Above { metric, .. }
            | Self::Below { metric, .. }
            | Self::Growth { metric, .. }
            | Self::Rise { metric, .. }
            | Self::Ratio { metric, .. }
            | Self::Crossing { metric, .. } => Some(metric),
            Self::NotTestable(_) => None,
        }
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::NotTestable(why) => Some(why),
            _ => None,
        }
    }

    pub fn is_crossing(&self) -> bool {
        self.to_engine().is_crossing()
    }
}
