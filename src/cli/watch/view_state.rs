//! State of the live view, and how key presses and measurement rounds update it. Pure: no terminal,
//! no clock.

use longhaul_core::topology::NodeName;
use longhaul_measure::Verdict;
use longhaul_report::matrix_tiles::TileQuantity;
use longhaul_report::measurement_rounds::MeasurementRound;
use longhaul_report::traffic_counts::NodeTraffic;

/// A key press that the view reacts to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyPress {
    Delays,
    Errors,
    /// Pauses or resumes measuring.
    Pause,
    /// Shows the whole matrix.
    Whole,
    /// Scrolls down and right by this many rows and columns.
    Scroll(isize, isize),
    /// Scrolls down by this many pages.
    Page(isize),
    Quit,
}

/// An action that the caller must take in response to a key press.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyAction {
    None,
    /// The measuring thread must be paused or resumed.
    Pause(bool),
    Quit,
}

/// The state of the view.
#[derive(Debug)]
pub(super) struct ViewState {
    pub(super) testbed: String,
    pub(super) names: Vec<NodeName>,
    /// Quantity that the matrix shows.
    pub(super) quantity: TileQuantity,
    /// The matrix row and column at the top left of the view, or `None` if the whole matrix is
    /// shown.
    pub(super) corner: Option<(usize, usize)>,
    pub(super) paused: bool,
    /// True if a measurement round is in progress.
    pub(super) measuring: bool,
    pub(super) round: Option<MeasurementRound>,
    /// Notes on the recording, and on why the last round has no results.
    pub(super) notes: Vec<String>,
    /// The notes that replace `notes` at the end of this round.
    pub(super) next_notes: Vec<String>,
    pub(super) totals: ProbeTotals,
    pub(super) traffic: Vec<NodeTraffic>,
}

/// Totals over all measurement rounds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ProbeTotals {
    pub(super) sent: u64,
    pub(super) lost: u64,
    /// Number of packets that the backends dropped.
    pub(super) dropped: u64,
    /// Number of rounds that failed, because a path was outside the tolerance or a node was
    /// missing.
    pub(super) failed: u32,
}

impl ViewState {
    /// Creates the state before the first round.
    pub(super) fn new(testbed: &str, names: Vec<NodeName>) -> Self {
        Self {
            testbed: testbed.to_owned(),
            names,
            quantity: TileQuantity::Delay,
            corner: None,
            paused: false,
            measuring: false,
            round: None,
            notes: Vec::new(),
            next_notes: Vec::new(),
            totals: ProbeTotals::default(),
            traffic: Vec::new(),
        }
    }

    pub(super) fn begin(&mut self) {
        self.measuring = true;
    }

    /// Drops the last results, which refer to other nodes.
    pub(super) fn replace_nodes(&mut self, names: Vec<NodeName>) {
        self.names = names;
        self.corner = None;
        self.round = None;
    }

    pub(super) fn take(&mut self, round: MeasurementRound) {
        self.measuring = false;
        self.totals.sent += round.comparison.sent;
        self.totals.lost += round.comparison.lost;
        self.totals.dropped += round.dropped;
        self.totals.failed += u32::from(round.comparison.verdict == Verdict::Fail);
        self.notes = std::mem::take(&mut self.next_notes);
        self.round = Some(round);
    }

    /// Counts a round without results as failed, and shows `note` below the last results.
    pub(super) fn skip_round(&mut self, note: String) {
        self.measuring = false;
        self.totals.failed += 1;
        self.notes = std::mem::take(&mut self.next_notes);
        self.notes.push(note);
        if let Some(round) = &mut self.round {
            round.notes.clear();
        }
    }

    /// Handles a key press. `page` is the number of visible rows.
    pub(super) fn press(&mut self, key: KeyPress, page: usize) -> KeyAction {
        match key {
            KeyPress::Delays => self.quantity = TileQuantity::Delay,
            KeyPress::Errors => self.quantity = TileQuantity::Error,
            KeyPress::Whole => self.corner = None,
            KeyPress::Scroll(down, right) => self.scroll(down, right),
            KeyPress::Page(pages) => {
                self.scroll(pages.saturating_mul(isize::try_from(page).unwrap_or(1)), 0);
            }
            KeyPress::Pause => {
                self.paused = !self.paused;
                return KeyAction::Pause(self.paused);
            }
            KeyPress::Quit => return KeyAction::Quit,
        }
        KeyAction::None
    }

    /// Scrolls the viewport, clamped to the matrix. The first call only zooms in on the upper left
    /// corner.
    fn scroll(&mut self, down: isize, right: isize) {
        let last = self.names.len().saturating_sub(1);
        let corner = self.corner.map_or((0, 0), |(row, column)| {
            (
                row.saturating_add_signed(down).min(last),
                column.saturating_add_signed(right).min(last),
            )
        });
        self.corner = Some(corner);
    }

    /// Records the top-left cell at which the viewport was actually drawn, so that scrolling
    /// continues from there.
    pub(super) fn settle(&mut self, corner: (usize, usize)) {
        self.corner = self.corner.map(|_| corner);
    }
}
