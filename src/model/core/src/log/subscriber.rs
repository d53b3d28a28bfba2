//! Writes the log to standard error, as `-vv` and `RUST_LOG` select it.

use std::io::Write;
use std::sync::OnceLock;

use tracing::Metadata;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt};

use super::Verbosity;
use crate::sanitize::excerpt;
use crate::terminal;

/// Environment variable with the log filter, such as `debug` or `longhaul_agent=trace,warn`.
const FILTER_VAR: &str = "RUST_LOG";
/// Environment variable that selects the log format; `json` writes one JSON object per line.
const FORMAT_VAR: &str = "LONGHAUL_LOG";

/// The level of `-vv`. The log may start before the arguments are parsed.
static VERBOSITY: OnceLock<Verbosity> = OnceLock::new();

/// Starts the log if `RUST_LOG` is set. An invalid filter is reported, and the program continues.
pub fn start() {
    let Some(levels) = std::env::var(FILTER_VAR)
        .ok()
        .filter(|levels| !levels.trim().is_empty())
    else {
        return;
    };
    match levels.parse() {
        Ok(targets) => install(Some(targets)),
        Err(error) => {
            let _ = writeln!(
                terminal::errors(),
                "{FILTER_VAR}={}: {error}; logging is disabled",
                excerpt(&levels)
            );
        }
    }
}

/// Logs longhaul's own events, in addition to those that `RUST_LOG` selects.
pub fn set_verbosity(verbosity: Verbosity) {
    VERBOSITY.get_or_init(|| verbosity);
    install(None);
    tracing::callsite::rebuild_interest_cache();
}

fn install(targets: Option<Targets>) {
    let lines = fmt::layer()
        .with_writer(terminal::errors)
        .with_ansi(false)
        // Reporting a closed standard error there would panic.
        .log_internal_errors(false);
    let layer = if std::env::var(FORMAT_VAR).is_ok_and(|format| format == "json") {
        lines.json().flatten_event(true).boxed()
    } else {
        // Module names only help to write a filter.
        lines.with_target(targets.is_some()).boxed()
    };
    // Fails if a subscriber is already installed.
    let _ = tracing_subscriber::registry()
        .with(Selection(targets.unwrap_or_default()))
        .with(layer)
        .try_init();
}

/// Enables the events of these targets, and those of [`VERBOSITY`].
struct Selection(Targets);

impl Selection {
    fn includes(&self, metadata: &Metadata<'_>) -> bool {
        self.0.would_enable(metadata.target(), metadata.level())
            || VERBOSITY.get().is_some_and(|own| own.includes(metadata))
    }
}

impl Layer<Registry> for Selection {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.includes(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, Registry>) -> bool {
        self.includes(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        let own = VERBOSITY.get().map(|own| own.level().into());
        own.max(Layer::<Registry>::max_level_hint(&self.0))
    }
}
