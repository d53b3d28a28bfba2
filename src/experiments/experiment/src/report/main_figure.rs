//! Selects the figure that stands beside a run's answer.

use longhaul_report::page::{Page, PageFigure};
use longhaul_report::plot::{LineChart, Picture};

use super::JudgedClaim;
use super::answer::main_claim;
use super::main_results::MainResults;
use super::results::RunResults;
use crate::plan::ExpectedResult;

#[derive(Debug)]
pub(super) struct MainFigure {
    /// The file name, without directory or extension.
    pub(super) name: String,
    pub(super) picture: Picture,
}

impl MainFigure {
    /// Returns the figure that the plan names, else the plan's first figure, else a figure of the
    /// main metrics, else the page's first figure.
    pub(super) fn select(
        page: &Page,
        results: &RunResults,
        main: &MainResults,
        judged: &[JudgedClaim],
    ) -> Option<Self> {
        let plan = &results.metadata.metadata;
        let mut names: Vec<String> = plan.main_figure.iter().cloned().collect();
        names.extend(plan.figures.iter().map(|figure| figure.name.clone()));
        // Only a claim's own figure shows its bounds.
        let bounded = main_claim(judged).filter(|index| {
            let claim = results.description.claims.get(*index);
            results.description.points.len() == 1
                && results.written().strategies.len() == 1
                && claim.is_some_and(|claim| {
                    matches!(claim.expectation, ExpectedResult::Between { .. })
                })
        });
        names.extend(bounded.map(|index| format!("claim-{}", index + 1)));
        for metric in &main.metrics {
            let name = &metric.name;
            names.extend([
                format!("lines-{name}-1"),
                format!("sweep-{name}-1"),
                format!("metric-{name}"),
            ]);
            names.extend(main_claim(judged).map(|index| format!("claim-{}", index + 1)));
        }
        let figures = page.figures();
        names.extend(figures.first().map(|figure| figure.name.clone()));
        names
            .into_iter()
            .find_map(|name| Self::find(&figures, name))
    }

    /// Finds a figure, or its panels, whose names end with their numbers.
    fn find(figures: &[&PageFigure], name: String) -> Option<Self> {
        if let Some(figure) = named(figures, &name) {
            return Some(Self {
                name,
                picture: figure.picture.clone(),
            });
        }
        let panels: Vec<LineChart> = (1..=figures.len())
            .map_while(
                |number| match &named(figures, &format!("{name}-{number}"))?.picture {
                    Picture::Lines(chart) => Some(chart.clone()),
                    _ => None,
                },
            )
            .collect();
        (!panels.is_empty()).then_some(Self {
            name,
            picture: Picture::Panels(panels),
        })
    }

    /// Returns the copy that stands beside the answer.
    pub(super) fn page_figure(&self) -> PageFigure {
        PageFigure {
            name: format!("main.{}", self.name),
            caption: format!("The main figure, figures/{}.svg.", self.name),
            picture: self.picture.clone(),
        }
    }
}

fn named<'a>(figures: &[&'a PageFigure], name: &str) -> Option<&'a PageFigure> {
    figures.iter().copied().find(|figure| figure.name == name)
}

/// Returns a note if the plan's `mainFigure` is not on the page. A plan cannot be checked for this,
/// because the results decide which figures exist.
pub(super) fn missing_note(page: &Page, results: &RunResults) -> Option<String> {
    let wanted = results.metadata.metadata.main_figure.as_ref()?;
    let figures = page.figures();
    if MainFigure::find(&figures, wanted.clone()).is_some() {
        return None;
    }
    let names: Vec<&str> = figures.iter().map(|figure| figure.name.as_str()).collect();
    Some(format!(
        "this run has no chart `{wanted}`; set `mainFigure` to one of {}",
        names.join(", ")
    ))
}
