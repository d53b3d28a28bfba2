//! Terminal handling of the live view: raw mode, drawing, key input, and restoring on exit.

use std::io;
use std::mem::ManuallyDrop;
use std::panic;
use std::process::ExitCode;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::cursor::Show;
use ratatui::crossterm::event::{
    self, Event as Input, KeyCode, KeyEvent, KeyEventKind, KeyModifiers,
};
use ratatui::crossterm::execute;
use ratatui::crossterm::terminal::{
    EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};

use super::exit_code;
use super::render::{FrameGeometry, paint};
use super::view_state::{KeyAction, KeyPress, ViewState};
use crate::cli::matrix::terminal_colour;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_measure::Verdict;
use longhaul_watch::{MeasurementEvent, MeasurementHandle};

/// Maximum latency between a key press or a finished round and the redraw.
const TICK: Duration = Duration::from_millis(50);
/// Interval between redraws when nothing happens. The age of the results is displayed in seconds.
const REDRAW_INTERVAL: Duration = Duration::from_secs(1);
/// Number of inputs that can wait for the next tick.
const MAX_PENDING_INPUTS: usize = 1024;

/// Shows the view until a key, a signal, the last round or an error ends it.
pub(super) fn run(
    mut view: ViewState,
    measurement: &MeasurementHandle,
    signals: &SignalQueue,
) -> anyhow::Result<ExitCode> {
    let guard = TerminalGuard::enter().context("cannot switch the terminal to full-screen mode")?;
    let outcome = show(&mut view, measurement, signals);
    drop(guard);
    outcome
}

fn show(
    view: &mut ViewState,
    measurement: &MeasurementHandle,
    signals: &SignalQueue,
) -> anyhow::Result<ExitCode> {
    // Dropping it would only show the cursor, as the guard does, and would panic after a hangup.
    let mut terminal = ManuallyDrop::new(
        Terminal::new(CrosstermBackend::new(io::stdout())).context("cannot open the terminal")?,
    );
    let inputs = read_inputs().context("cannot start a thread to read key presses")?;
    let mut last_round = Instant::now();
    loop {
        let age = last_round.elapsed();
        let mut drawn = FrameGeometry::default();
        terminal
            .draw(|frame| drawn = paint(view, age, terminal_colour(), frame))
            .context("cannot draw on the terminal")?;
        view.settle(drawn.corner);
        let due = Instant::now() + REDRAW_INTERVAL;
        let mut changed = false;
        while !changed && Instant::now() < due {
            if let Some(signal) = signals.wait(Duration::ZERO) {
                return Ok(ExitCode::from(128 + signal));
            }
            match measurement.next(TICK)? {
                None => {}
                Some(MeasurementEvent::Began) => view.begin(),
                Some(MeasurementEvent::Round(round, traffic, _)) => {
                    view.take(*round);
                    view.traffic = traffic;
                    last_round = Instant::now();
                    changed = true;
                }
                Some(MeasurementEvent::Gap(note)) => {
                    view.skip_round(note.text);
                    changed = true;
                }
                Some(MeasurementEvent::Note(note)) => view.next_notes.push(note.text),
                Some(MeasurementEvent::Nodes(names)) => view.replace_nodes(names),
                Some(MeasurementEvent::Finished) => {
                    let last = view.round.as_ref();
                    let verdict =
                        last.map_or(Verdict::NotMeasured, |round| round.comparison.verdict);
                    return Ok(exit_code(verdict));
                }
            }
            for input in inputs.try_iter() {
                changed = true;
                let Some(key) = key(&input.context("cannot read a key press")?) else {
                    continue;
                };
                match view.press(key, drawn.rows) {
                    KeyAction::None => {}
                    KeyAction::Pause(paused) => measurement.pause(paused),
                    KeyAction::Quit => return Ok(ExitCode::SUCCESS),
                }
            }
        }
    }
}

/// Reads the terminal's input on a detached thread.
///
/// Even with a timeout, crossterm waits for the rest of an incomplete key sequence, and never
/// returns after a hangup. Neither may keep the view from drawing or exiting.
fn read_inputs() -> io::Result<Receiver<io::Result<Input>>> {
    let (sender, receiver) = mpsc::sync_channel(MAX_PENDING_INPUTS);
    thread::Builder::new()
        .name("input".to_owned())
        .spawn(move || while sender.send(event::read()).is_ok() {})?;
    Ok(receiver)
}

fn key(input: &Input) -> Option<KeyPress> {
    let Input::Key(KeyEvent {
        code,
        modifiers,
        kind: KeyEventKind::Press | KeyEventKind::Repeat,
        ..
    }) = input
    else {
        return None;
    };
    match code {
        KeyCode::Char('c' | 'd') if modifiers.contains(KeyModifiers::CONTROL) => {
            Some(KeyPress::Quit)
        }
        KeyCode::Char('q') | KeyCode::Esc => Some(KeyPress::Quit),
        KeyCode::Char('d') => Some(KeyPress::Delays),
        KeyCode::Char('e') => Some(KeyPress::Errors),
        KeyCode::Char(' ') => Some(KeyPress::Pause),
        KeyCode::Char('z') | KeyCode::Home => Some(KeyPress::Whole),
        KeyCode::Up => Some(KeyPress::Scroll(-1, 0)),
        KeyCode::Down => Some(KeyPress::Scroll(1, 0)),
        KeyCode::Left => Some(KeyPress::Scroll(0, -1)),
        KeyCode::Right => Some(KeyPress::Scroll(0, 1)),
        KeyCode::PageUp => Some(KeyPress::Page(-1)),
        KeyCode::PageDown => Some(KeyPress::Page(1)),
        _ => None,
    }
}

/// Keeps the terminal in raw mode on the alternate screen, and restores it on drop, including
/// during a panic.
struct TerminalGuard;

impl TerminalGuard {
    fn enter() -> io::Result<Self> {
        enable_raw_mode()?;
        // Create the guard now, so that a failure below restores the terminal.
        let guard = Self;
        execute!(io::stdout(), EnterAlternateScreen)?;
        install_panic_hook();
        Ok(guard)
    }
}

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    // An error means that the terminal is gone.
    let _ = disable_raw_mode();
    let _ = execute!(io::stdout(), LeaveAlternateScreen, Show);
}

/// Restores the terminal before a panic message is printed, since the message would be lost on the
/// alternate screen. Panics of other threads are not printed: they are reported over the channel,
/// and this thread holds the lock on standard output.
fn install_panic_hook() {
    let ui_thread = thread::current().id();
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if thread::current().id() == ui_thread {
            restore();
            previous_hook(info);
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pressed(code: KeyCode, modifiers: KeyModifiers) -> Option<KeyPress> {
        key(&Input::Key(KeyEvent::new(code, modifiers)))
    }

    fn plain(code: KeyCode) -> Option<KeyPress> {
        pressed(code, KeyModifiers::NONE)
    }

    #[test]
    fn maps_keys_as_documented() {
        for code in [KeyCode::Char('q'), KeyCode::Esc] {
            assert_eq!(plain(code), Some(KeyPress::Quit));
        }
        assert_eq!(
            pressed(KeyCode::Char('c'), KeyModifiers::CONTROL),
            Some(KeyPress::Quit)
        );
        assert_eq!(
            [plain(KeyCode::Char('c')), plain(KeyCode::Char('d'))],
            [None, Some(KeyPress::Delays)]
        );
        assert_eq!(
            [plain(KeyCode::PageDown), plain(KeyCode::Left)],
            [Some(KeyPress::Page(1)), Some(KeyPress::Scroll(0, -1))]
        );
        assert_eq!(key(&Input::Resize(80, 24)), None);
    }
}
