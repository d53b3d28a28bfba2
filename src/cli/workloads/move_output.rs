//! The checks and the result of `longhaul move` as text.

use std::io::Write;

use longhaul_rescheduler::moves::client::{
    BatchEvaluation, BatchOutcome, BatchReport, MoveRecord, PreflightResult, TradeOffPolicy,
};
use longhaul_rescheduler::moves::{MoveImpact, Phase};

use super::move_command::{MoveArgs, MovePlan, done};
use super::recommendation_output::{COLUMNS, consent_command};
use crate::cli::terminal::hanging;

pub(super) fn print_impact(
    prefix: &str,
    check: &PreflightResult,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    match &check.impact {
        Some(impact) => writeln!(out, "{}", hanging(prefix, &impact.to_string(), 2, COLUMNS)),
        None => Ok(()),
    }
}

/// Prints once how to avoid the failed requests that the impacts announce.
pub(super) fn print_drain_advice(
    checks: &[PreflightResult],
    out: &mut dyn Write,
) -> std::io::Result<()> {
    if checks
        .iter()
        .filter_map(|check| check.impact.as_ref())
        .any(MoveImpact::lacks_overlap)
    {
        writeln!(
            out,
            "To lose no requests, add a preStop hook, or allow draining with {}.",
            MoveImpact::OVERLAP
        )?;
    }
    Ok(())
}

/// Compares the prediction with what the users gained, or else with what the probes did.
fn gain_line(
    plan: &MovePlan,
    report: &BatchReport,
    evaluation: &BatchEvaluation,
) -> Option<String> {
    let (gain, source) = match evaluation.user_gain_ms {
        Some(gain) => (gain, "for the users"),
        None => (evaluation.measured_gain_ms?, "measured by the probes"),
    };
    if evaluation.outcome != BatchOutcome::Kept && gain >= 0.0 {
        return None;
    }

    let predicted = match (plan.predicted_ms(report), plan.gain_range) {
        (None, _) => String::new(),
        (_, Some([low, high])) if high - low >= 0.1 && done(report).count() == plan.moves.len() => {
            format!(", {low:.1} to {high:.1} ms predicted")
        }
        (Some(predicted), _) => format!(", {predicted:.1} ms predicted"),
    };
    Some(format!("gain: {gain:.1} ms {source}{predicted}"))
}

impl MoveArgs {
    /// Prints the results of checks, and returns them as a report of moves that did not start.
    pub(super) fn print_checks(
        &self,
        plan: &MovePlan,
        checks: &[PreflightResult],
        out: &mut dyn Write,
    ) -> std::io::Result<BatchReport> {
        let mut report = BatchReport::default();
        for (spec, check) in plan.moves.iter().zip(checks) {
            let mut record = MoveRecord::new(spec);
            if let Some(refusal) = &check.refusal {
                record.phase = Phase::Refused;
                record.message.clone_from(refusal);
                record.is_waived_by_rollback = check.is_waived_by_rollback;
                writeln!(out, "{spec}: Refused: {refusal}")?;
            } else {
                writeln!(out, "{spec}: possible")?;
                print_impact("  ", check, out)?;
            }
            if let Some(data) = &check.discards
                && !check.is_refused_for_data
            {
                writeln!(out, "  It would discard {data}.")?;
            }
            if !check.consents.is_empty() {
                let flags = self.namespace.as_kubectl_flags(&plan.namespace);
                let command = consent_command(&flags, &spec.workload, &check.consents.join(" "));
                writeln!(out, "  To accept that: {command}")?;
            }
            report.moves.push(record);
        }
        print_drain_advice(checks, out)?;
        writeln!(out, "Nothing was moved.")?;
        if self.recommendation.is_some()
            && checks
                .iter()
                .any(|check| check.refusal.is_some() && check.consents.is_empty())
        {
            writeln!(
                out,
                "The recommendation is stale; save a new one with `longhaul place --kube --json`."
            )?;
        }
        Ok(report)
    }

    /// Prints the verdict, and the commands that the user may need next.
    pub(super) fn print_report(
        &self,
        plan: &MovePlan,
        report: &BatchReport,
        out: &mut dyn Write,
    ) -> std::io::Result<()> {
        let command = format!("longhaul move {}", self.namespace.as_flags(&plan.namespace));
        if let Some(why) = &report.trade_off {
            let consent = match plan.trade_offs {
                TradeOffPolicy::Forbid => "leave out --no-trade-offs",
                _ => "add --allow-trade-offs",
            };
            writeln!(
                out,
                "{}",
                hanging("Nothing was moved, as ", why, 2, COLUMNS)
            )?;
            return writeln!(
                out,
                "Run `longhaul place --kube` again, or {consent} to move anyway."
            );
        }
        if let Some(evaluation) = &report.evaluation {
            writeln!(out)?;
            if let Some(line) = gain_line(plan, report, evaluation) {
                writeln!(out, "{line}")?;
            }
            writeln!(
                out,
                "{:?}: {}",
                evaluation.outcome,
                evaluation.message.replace("; ", ";\n  ")
            )?;
            if !evaluation.unreversed.is_empty() {
                writeln!(out, "\nTo finish the rollback:")?;
            }
            for step in &evaluation.unreversed {
                writeln!(
                    out,
                    "  {command} {} {} {} --rollback",
                    step.workload, step.to, step.from
                )?;
            }
            match evaluation.outcome {
                BatchOutcome::Kept => {}
                BatchOutcome::Inconclusive => writeln!(
                    out,
                    "The pods stay on their new nodes, and users may be worse off; check that yourself."
                )?,
                _ => return Ok(()),
            }
        }
        if let [only] = report.moves.as_slice()
            && self.workload.is_some()
            && !self.rollback
            && only.phase == Phase::Refused
            && only.is_waived_by_rollback
        {
            writeln!(
                out,
                "\nIf you are undoing a harmful move, skip this check with:"
            )?;
            writeln!(
                out,
                "  {command} {} {} {} --rollback",
                only.workload, only.from, only.to
            )?;
        }
        if done(report).next().is_some() {
            writeln!(
                out,
                "\nThe moves last until the next rollout. To move back:"
            )?;
            write!(out, "  {command}")?;
            for step in done(report).rev() {
                write!(out, " {} {} {}", step.workload, step.to, step.from)?;
            }
            writeln!(out)?;
        }
        Ok(())
    }
}
