//! The built-in plans of the papers, for `longhaul run --example` and `longhaul example`.

use std::path::{Path, PathBuf};

use clap::ValueEnum;

/// Name of an example's plan among its files.
pub(super) const PLAN: &str = "plan.yaml";

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum PaperExample {
    /// Services move while delays change
    Trade,
    /// Proxies balance a surge of clients
    Qedgeproxy,
    /// Domain managers move services while their leader fails
    Dreams,
}

/// Embeds the files of a folder in `experiments/`.
macro_rules! files {
    ($folder:literal: $($name:literal),+) => {
        &[$(($name, include_str!(concat!("../../experiments/", $folder, "/", $name)))),+]
    };
}

impl PaperExample {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Trade => "trade",
            Self::Qedgeproxy => "qedgeproxy",
            Self::Dreams => "dreams",
        }
    }

    /// Returns the name and the text of each file.
    pub(super) fn files(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Trade => files!(
                "trade-example": "plan.yaml", "social-network.yml",
                "trade-light.csv", "trade-mid.csv", "trade-heavy.csv"
            ),
            Self::Qedgeproxy => files!("qedgeproxy-example": "plan.yaml", "cities.csv"),
            Self::Dreams => files!("dreams-example": "plan.yaml", "regions.csv", "services.yml"),
        }
    }

    /// Returns the path that stands for the plan in messages. It has no folder, so the files that
    /// `--set` names are relative to the working directory.
    pub(super) fn plan_path(self) -> PathBuf {
        format!("example {}", self.name()).into()
    }

    /// Returns the text of a built-in file.
    pub(super) fn text(self, path: &Path) -> Option<&'static str> {
        let wanted = if path == self.plan_path() {
            PLAN
        } else {
            path.to_str()?
        };
        let (_, text) = self.files().iter().find(|(name, _)| *name == wanted)?;
        Some(*text)
    }
}
