//! The report of a run: verdicts on claims, tables and figures on one page.
//!
//! It depends only on the run directory, so it is reproducible byte for byte. Kind-specific figures
//! are in each kind's module.
//!
//! ```text
//! records, tables, matrices ─results─► Cells, Estimates
//!   ├─verdict──► claims
//!   ├─overview─► tables, bars   ─document─► Page ─► report.html
//!   ├─sweep────► lines, grids                  └─► figures/*.svg, *.png, *.pdf
//!   └─figures──► figures that the plan requests
//! ```

mod answer;
mod caveats;
mod claim_lines;
mod claim_pictures;
mod claims;
mod delay_heat_maps;
mod failed_trials;
mod figure_axes;
mod figures;
mod idle_axes;
mod main_figure;
mod main_results;
mod metrics_csv;
mod network_setup;
mod omitted_data_marks;
mod overview;
mod page_blocks;
mod page_builder;
mod results;
pub mod run_comparison;
mod shared_links_section;
mod simulation_comparison;
mod single_trial_summary;
mod sweep;
mod sweep_values;
pub mod terminal_summary;
mod testbed_health;
mod top_strategies;
mod trial_biases;
mod trial_counts;
mod trial_plots;
mod unused_delays;
mod value_format;
mod verdict;
mod violated_invariants;

pub use failed_trials::{failure_picture, history_picture};
pub use page_blocks::{
    capital, extent, figure, heights, picture, share_axis, table, tops, wide_axis,
};
pub use results::RunMetadata;
pub use results::RunResults;
pub use single_trial_summary::trial_summary;
pub use top_strategies::MAX_PICTURED;
pub use trial_counts::TrialCounts;
pub use trial_plots::{BAR_MARKS, TrialCurve, fits_one_chart, mean_point, trial_bar, trial_marks};
pub use unused_delays::has_unused_delays;
pub(crate) use verdict::explain_assumptions;
pub use verdict::judgement::{JudgedPoint, Verdict};
pub use verdict::{JudgedClaim, verdicts};
pub use violated_invariants::violated_invariants;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;

use self::delay_heat_maps::TopologyDelays;
use self::failed_trials::FailureSummary;
use self::main_figure::MainFigure;
use self::main_results::MainResults;
use self::page_builder::PageInput;
use super::metric_validity::Requirement;
use super::result_table::ResultTable;
use super::run::{
    DirectoryError, RunDescription, RunDirectory, UnusableFolderReason, migrate, missing_trials,
    with_other_program, write_atomic,
};
use crate::kind_traits::{TrialRecord, TrialTables};
use crate::plan::TrialId;
use longhaul_core::formats::{VERDICTS, WithFormat};
use longhaul_core::storage::output_directory;
use longhaul_formats::{ReadError, ReadOptions};
use longhaul_report::latex;
use longhaul_report::page::{Block, Page, PageTable, html};
use longhaul_report::plot::{PageFormat, Picture, PlotError, converted};

/// Pixels per unit in PNGs, enough for print.
const PNG_SCALE: f32 = 2.0;

#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// A file of the run cannot be read, or a file of the report cannot be written.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Matrix(#[from] ReadError),
    #[error("figure {name}: {error}")]
    Plot { name: String, error: PlotError },
}

/// The report of a run, not yet written.
#[derive(Debug)]
pub struct Report {
    pub judged: Vec<JudgedClaim>,
    summary: terminal_summary::TerminalSummary,
    metrics: ResultTable,
    pub page: Page,
    /// Tables to export for use in papers, with their file names.
    tables: Vec<(&'static str, PageTable)>,
    /// The pictures that have a file but are not on the page, which shows panels separately.
    further_pictures: Vec<NamedPicture>,
    /// The file name of the main figure.
    main_figure: Option<String>,
}

/// A picture with its file name.
type NamedPicture = (String, Picture);

/// Judges a run's claims without building the whole report.
pub fn judged(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Result<Vec<JudgedClaim>, ReportError> {
    let results = results(directory, description, conditions(directory)?.as_ref())?;
    Ok(verdicts(&results))
}

/// Reads `run.json`, if it exists.
fn conditions(directory: &RunDirectory) -> Result<Option<serde_json::Value>, DirectoryError> {
    let record = optional(directory, "run.json")?;
    let mut record: Option<serde_json::Value> =
        record.and_then(|text| longhaul_core::json::from_str(&text).ok());

    // The record has counted the missing trials before the plan grew.
    if directory.is_being_extended()
        && let Some(serde_json::Value::Object(fields)) = &mut record
    {
        fields.remove("left");
    }
    Ok(record)
}

fn results<'a>(
    directory: &RunDirectory,
    description: &'a RunDescription,
    record: Option<&serde_json::Value>,
) -> Result<RunResults<'a>, ReportError> {
    let mut records = directory.records()?;
    let foreign = [
        (
            records.iter().find(|record| {
                record.point >= description.points.len()
                    || record.repetition >= description.repetitions
            }),
            UnusableFolderReason::Unplanned,
        ),
        (
            with_other_program(&records),
            UnusableFolderReason::OtherProgram,
        ),
    ];
    if let Some((record, reason)) = foreign
        .into_iter()
        .find_map(|(record, reason)| Some((record?, reason)))
        .filter(|_| migrate::can_check_trials(directory.metadata()))
    {
        return Err(reason
            .at(&directory.path().join("trials").join(&record.id))
            .into());
    }
    description.points[0].kind_sections().compare(&mut records);
    add_metrics_by_request(directory, description, &mut records)?;
    let timed = directory.timed_metrics(&records)?;
    let tcp = directory.tcp_states(&records)?;
    let mut metadata = RunMetadata::new(record, timed, directory.metadata().clone(), tcp);
    metadata.retried = records
        .iter()
        .map(TrialRecord::trial_id)
        .filter(|id| directory.was_retried(*id))
        .collect();
    metadata.hosts = directory.host_assignments(description)?;
    metadata.biases = trial_biases::read(directory, &records)?;
    metadata.failed = missing_trials(directory, description);
    metadata.missing = metadata.failed.len() as f64 / description.planned().max(1) as f64;
    metadata
        .failed
        .retain(|id| directory.has_failed(directory.metadata().original(*id)));
    metadata.violations = metadata
        .failed
        .iter()
        .copied()
        .filter(|id| directory.violation(*id).is_some())
        .collect();
    if metadata.failed.len() == 1 {
        metadata.selected_trial = directory.selected_trial(description);
    }
    Ok(RunResults {
        description,
        records,
        metadata,
        simulated: directory.simulated()?,
    })
}

pub fn make(directory: &RunDirectory, description: &RunDescription) -> Result<Report, ReportError> {
    let record = conditions(directory)?;
    let results = results(directory, description, record.as_ref())?;
    let judged = verdicts(&results);
    let (mut page, mut further_pictures) = document(directory, &results, &judged, record.as_ref())?;
    let mut summary = terminal_summary::summary(&results, &judged);
    let failures = FailureSummary::read(directory, &results)?;
    let mut notices = Vec::new();
    if let Some(warning) = directory.known_errors(description).warning("this run") {
        summary.add_warning(&warning);
        notices.push(capital(&warning));
    }
    notices.extend(results.written().kind_sections().reservation().map(capital));
    if failures.matter(&results) {
        page.sections.insert(0, failures.section());
        summary.add_failures(&failures.lines());
        notices.extend(failures.headlines());
    }
    if let Some(note) = main_figure::missing_note(&page, &results) {
        summary.add_note(&note);
        notices.push(capital(&note));
    }
    let main = MainResults::new(&results);
    page.answer = Some(answer::section(&results, &main, &judged, notices));
    further_pictures.extend(figures::with_panels(&results));

    let main_figure = MainFigure::select(&page, &results, &main, &judged);
    page.main_figure = main_figure.as_ref().map(MainFigure::page_figure);
    if let Some(MainFigure { name, picture }) = &main_figure
        && matches!(picture, Picture::Panels(_))
        && further_pictures.iter().all(|(other, _)| other != name)
    {
        further_pictures.push((name.clone(), picture.clone()));
    }

    // These come after the selection, as the picture of one trial answers no question.
    for figure in failures.pictures(directory, |id| nodes(directory, description, id)) {
        if failures.matter(&results) {
            page.sections[0]
                .blocks
                .push(Block::Figure(Box::new(figure)));
        } else {
            further_pictures.push((figure.name, figure.picture));
        }
    }
    Ok(Report {
        summary,
        further_pictures,
        main_figure: main_figure.map(|figure| figure.name),
        metrics: metrics_csv::table(&results),
        tables: vec![
            ("results", overview::table(&results, results.written())),
            ("claimed", sweep::table(&results)),
            ("claims", claims::short_table(&judged)),
        ],
        judged,
        page,
    })
}

/// Returns how many trials of each strategy have failed and which faults they had, unless the
/// summary of the report says that already.
pub fn injected(
    directory: &RunDirectory,
    description: &RunDescription,
) -> Result<Vec<String>, ReportError> {
    let results = results(directory, description, None)?;
    let failures = FailureSummary::read(directory, &results)?;
    Ok(if failures.matter(&results) {
        Vec::new()
    } else {
        failures.lines()
    })
}

/// Returns the names of a trial's nodes, or none if its matrix cannot be read.
fn nodes(directory: &RunDirectory, description: &RunDescription, id: TrialId) -> Vec<String> {
    let file = &description.points[id.point].topologies[id.topology].file;
    let text = directory.text(file).unwrap_or_default();
    parse_matrix(directory, file, &text)
        .map_or_default(|matrix| matrix.names().iter().map(ToString::to_string).collect())
}

impl Report {
    /// Leaves notes that the user has already seen out of the summary. The page keeps them.
    pub fn omit_notes(&mut self, notes: &[String]) {
        for note in notes {
            self.summary.remove_note(note);
        }
    }

    /// Returns the last lines for a terminal: a published main claim beside its result, and the
    /// path of the main figure in `output`.
    pub fn closing_lines(&self, output: &Path) -> String {
        let figure = self.main_figure.iter().map(|name| {
            let path = output.join(format!("figures/{name}.svg"));
            format!("main figure: {}\n", path.display())
        });
        answer::beside_source(&self.judged)
            .into_iter()
            .chain(figure)
            .collect()
    }

    /// Writes `report.html`, `metrics.csv`, the tables and the figures into `output`, which may be
    /// the run directory. Figures are sized for `format`. Returns the number of figures.
    pub fn write(&self, output: &Path, format: PageFormat) -> Result<usize, ReportError> {
        let metrics = self.metrics.to_csv();
        write_atomic(&output.join("metrics.csv"), metrics.as_bytes())?;
        let verdicts = WithFormat {
            format: VERDICTS,
            document: BTreeMap::from([("claims", &self.judged)]),
        };
        write_atomic(&output.join("verdicts.json"), verdicts.to_json().as_bytes())?;
        let figures = self.page.figures();
        let on_page = figures.iter().map(|figure| (&figure.name, &figure.picture));
        let further = self.further_pictures.iter();
        for (name, picture) in on_page.chain(further.map(|(name, picture)| (name, picture))) {
            let svg = picture.svg(format);
            for extension in output_directory::picture_extensions() {
                let picture =
                    converted(&svg, extension, PNG_SCALE).map_err(|error| ReportError::Plot {
                        name: name.clone(),
                        error,
                    })?;
                write_atomic(
                    &output.join(format!("figures/{name}.{extension}")),
                    &picture,
                )?;
            }
        }
        for (name, table) in self
            .tables
            .iter()
            .filter(|(_, table)| !table.rows.is_empty())
        {
            let file = output.join(format!("tables/{name}.tex"));
            write_atomic(&file, latex(table).as_bytes())?;
        }
        write_atomic(&output.join("report.html"), html(&self.page).as_bytes())?;
        Ok(figures.len() + self.further_pictures.len())
    }
}

/// Adds the per-request-kind metrics that claims and figures refer to, and those on which their
/// validity depends. They are read from the trials' tables.
fn add_metrics_by_request(
    directory: &RunDirectory,
    description: &RunDescription,
    records: &mut [TrialRecord],
) -> Result<(), ReportError> {
    let claimed = (description.claims.iter())
        .filter_map(|claim| claim.expectation.metric().zip(claim.request.as_deref()));
    let drawn = directory.metadata().figures.iter().flat_map(|figure| {
        let requests = figures::requests(description, figure).iter();
        requests.map(|request| (figure.y.as_str(), request.as_str()))
    });
    let mut wanted = BTreeSet::new();
    for (metric, request) in claimed.chain(drawn) {
        let requirement = description.points[0]
            .kind_sections()
            .validity(metric)
            .requirement;
        let names = requirement
            .and_then(Requirement::metric)
            .into_iter()
            .chain([metric]);
        wanted.extend(names.map(|name| (name, request)));
    }
    if wanted.is_empty() {
        return Ok(());
    }
    for record in records {
        let Some(point) = description.points.get(record.point) else {
            continue;
        };
        let shown = point.kind_sections();
        let Some(by_request) = shown.by_request() else {
            continue;
        };
        let table = directory.table(record, by_request.table)?;
        for (metric, request) in &wanted {
            let value = shown.of_request(&table, metric, request);
            let value = value.filter(|value| value.is_finite());
            record
                .metrics
                .insert(format!("{metric} of {request}"), value);
        }
    }
    Ok(())
}

fn document(
    directory: &RunDirectory,
    results: &RunResults,
    judged: &[JudgedClaim],
    record: Option<&serde_json::Value>,
) -> Result<(Page, Vec<NamedPicture>), ReportError> {
    let mut trials = Vec::new();
    let mut health = Vec::new();
    for record in &results.records {
        if record.point == 0 {
            trials.push(trial_tables(directory, record, |_| true)?);
        }
        // A sweep point that repeats the plan as written has only copies of its trials.
        if directory.metadata().original(record.trial_id()) == record.trial_id() {
            health.push(trial_tables(directory, record, testbed_health::uses_table)?);
        }
    }
    let delays = delays(directory, results)?;
    let page = page_builder::page(&PageInput {
        results,
        trials: &trials,
        health: &health,
        delays: &delays,
        network: &network_setup::rows(directory, results, &delays)?,
        judged,
        plan: &optional(directory, "plan.yaml")?.unwrap_or_default(),
        record,
    });
    Ok((page, shared_links_section::maps(&trials, results.written())))
}

fn trial_tables(
    directory: &RunDirectory,
    record: &TrialRecord,
    is_wanted: fn(&str) -> bool,
) -> Result<TrialTables, DirectoryError> {
    let mut tables = BTreeMap::new();
    for name in record.tables.iter().filter(|name| is_wanted(name)) {
        tables.insert(name.clone(), directory.table(record, name)?);
    }
    let record = record.clone();
    Ok(TrialTables { record, tables })
}

/// Reads the intended delays of the plan as written, and any measured delays from
/// `measured-p0-tT.csv` in the run's folder `matrices`.
fn delays(
    directory: &RunDirectory,
    results: &RunResults,
) -> Result<Vec<TopologyDelays>, ReportError> {
    let mut all = Vec::new();
    let written = results.written();
    for topology in written.topologies.iter().chain(&written.later) {
        let intended = parse_matrix(directory, &topology.file, &directory.text(&topology.file)?)?;
        let file = topology.file.replacen("matrices/", "matrices/measured-", 1);
        let measured = optional(directory, &file)?
            .map(|text| parse_matrix(directory, &file, &text))
            .transpose()?;
        all.push(TopologyDelays {
            name: topology.name.clone(),
            intended,
            measured,
        });
    }
    Ok(all)
}

fn parse_matrix(
    directory: &RunDirectory,
    file: &str,
    text: &str,
) -> Result<longhaul_matrix::DelayMatrix, ReadError> {
    let path = directory.path().join(file);
    longhaul_formats::parse(
        &path.display().to_string(),
        text.as_bytes(),
        ReadOptions::default(),
    )
}

/// Reads a file, or returns `None` if it does not exist.
fn optional(directory: &RunDirectory, file: &str) -> Result<Option<String>, DirectoryError> {
    match fs::exists(directory.path().join(file)) {
        Ok(true) => directory.text(file).map(Some),
        Ok(false) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DirectoryError::File {
            operation: "look for",
            path: directory.path().join(file),
            error,
        }),
    }
}

#[cfg(test)]
mod verdict_calibration;
