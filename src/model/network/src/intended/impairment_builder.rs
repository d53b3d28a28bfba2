//! Applies a rule on top of earlier ones, tracking source locations for error messages.

use super::burst_length::BurstLength;
use super::distribution_files::ResolvedDistribution;
use super::error::{ImpairmentFileErrorKind, LocatedFileError};
use super::rule_field_types::{EndpointPair, FlowSpread};
use super::rule_fields::Rule;
use longhaul_core::units::{Probability, Span};
use longhaul_core::yaml::{FromStrValue, Located, YamlLocation};
use longhaul_shaping::{
    CorrelatedProbability, Impairment, ImpairmentError, ImpairmentField, Jitter, LossModel,
    ReorderSettings,
};

/// The file and position at which an impairment field was set.
#[derive(Debug, Clone, Copy)]
pub(super) struct FieldSourceLocation<'a> {
    pub(super) file: &'a str,
    pub(super) location: YamlLocation,
}

#[derive(Debug, Clone)]
pub(super) struct ImpairmentBuilder<'a> {
    pub(super) impairment: Impairment,
    /// Mean length of loss bursts. It is only applied in `finish`, because later rules may change
    /// the loss.
    burst_length: Option<BurstLength>,
    /// True if a trace has set a rate of 0, which a rule may keep but not introduce.
    has_outage: bool,
    /// Source locations, indexed by [`ImpairmentField`].
    locations: [FieldSourceLocation<'a>; 7],
}

impl<'a> ImpairmentBuilder<'a> {
    /// Starts from `impairment`, attributing all of its parts to `location`.
    pub(super) fn new(impairment: Impairment, location: FieldSourceLocation<'a>) -> Self {
        Self {
            has_outage: impairment.has_outage(),
            impairment,
            burst_length: None,
            locations: [location; 7],
        }
    }

    pub(super) fn origin(&self, field: ImpairmentField) -> FieldSourceLocation<'a> {
        self.locations[field as usize]
    }

    /// Returns the validated impairment after the last rule.
    pub(super) fn finish(&self) -> Result<Impairment, ImpairmentError> {
        let mut impairment = self.impairment.clone();
        if let Some(length) = self.burst_length {
            if impairment.loss.share().correlation != Probability::ZERO {
                return Err(ImpairmentError::Needs {
                    aspect: ImpairmentField::Loss,
                    what: "`burstLength`",
                    needed: "a loss without `lossCorrelation`",
                });
            }
            impairment.loss = length.loss(impairment.expected_loss())?;
        }
        // Options alone must not send an otherwise unimpaired path through the backend.
        let mut bare = impairment
            .clone()
            .with_kept_order(None)
            .with_per_packet(false);
        if bare.is_nothing() {
            bare.whole_segments = false;
            return Ok(bare);
        }
        if self.has_outage {
            impairment.checked_with_outage()
        } else {
            impairment.checked()
        }
    }

    /// Records where `field` was last set.
    pub(super) fn note(&mut self, field: ImpairmentField, location: FieldSourceLocation<'a>) {
        self.locations[field as usize] = location;
    }
}

impl Rule {
    /// Validates the rule as far as possible without knowing the nodes.
    pub(super) fn check(&self) -> Result<(), LocatedFileError> {
        let losses = [
            location(self.loss)
                .or(location(self.loss_correlation))
                .or(location(self.burst_length)),
            location(self.bursts),
            location(self.states),
        ];
        if let Some(second) = losses.into_iter().flatten().nth(1) {
            return Err((second, ImpairmentFileErrorKind::SeveralLosses));
        }
        let reorders = value(self.reorder).is_some_and(|share| share != Probability::ZERO);
        if let Some(keep_order) = self.keep_order.filter(|keep| keep.value && reorders) {
            let message = "`keepOrder` and `reorder` contradict each other; remove one of them";
            return Err((
                keep_order.spot,
                ImpairmentFileErrorKind::Form(message.to_owned()),
            ));
        }
        let end = self.from.as_ref().or(self.to.as_ref());
        if let (Some(_), Some(end)) = (&self.between, end) {
            return Err((end.spot, ImpairmentFileErrorKind::BetweenWithEnds));
        }
        if let Some(Located {
            value: EndpointPair::Random,
            spot,
        }) = &self.between
        {
            return Err((*spot, ImpairmentFileErrorKind::RandomEnds));
        }
        match (&self.service, self.except.first()) {
            (Some(_), Some(except)) => Err((except.spot, ImpairmentFileErrorKind::ExceptOfService)),
            _ => Ok(()),
        }
    }

    /// Applies all fields except the delay to `below`. `file` is the file that contains the rule.
    pub(super) fn apply<'a>(
        &self,
        file: &'a str,
        shape: Option<ResolvedDistribution>,
        below: &mut ImpairmentBuilder<'a>,
    ) -> Result<(), LocatedFileError> {
        for (field, location) in self.spots().rev() {
            below.note(field, FieldSourceLocation { file, location });
        }
        if self.bursts.is_some() || self.states.is_some() {
            below.burst_length = None;
        }
        below.burst_length = value(self.burst_length).or(below.burst_length);
        let path = &mut below.impairment;
        if let Some(per_packet) = self.per_packet {
            path.set_per_packet(per_packet.value);
        }
        path.jitter = self.jitter(shape, path.jitter.clone());
        if let Some(FlowSpread::Offsets(spread)) = self.spread.as_ref().map(|at| &at.value) {
            path.spread = Some(spread.clone()).filter(|spread| !spread.is_zero());
        }
        path.loss = self.loss(path.loss);
        path.duplicate = share(
            path.duplicate,
            value(self.duplicate),
            value(self.duplicate_correlation),
        );
        path.corrupt = share(
            path.corrupt,
            value(self.corrupt),
            value(self.corrupt_correlation),
        );
        path.reorder = self.reorder(path.reorder)?;
        let before = (path.keep_order).filter(|keeps| !keeps || path.reorder.is_none());
        path.keep_order = self.keep_order.map(|at| at.value).or(before);
        if path.keep_order == Some(true) {
            path.reorder = None;
        }
        if let Some(rate) = self.rate {
            // A rate replaces a delivery trace, and the queue is removed with the rate.
            path.rate = rate.value.0;
            path.deliveries = None;
            path.queue = path.rate.and(path.queue);
        }
        path.queue = self.queue.map(|at| at.value.0).or(path.queue);
        if let Some(change) = self.uplink {
            path.uplink = change.on(path.uplink);
        }
        Ok(())
    }

    fn jitter(&self, shape: Option<ResolvedDistribution>, below: Jitter) -> Jitter {
        let span = value(self.jitter);
        let below = if span == Some(Span::ZERO) {
            Jitter::default()
        } else {
            below
        };
        let (distribution, own) = shape.unzip();
        Jitter {
            span: span.or(own.flatten()).unwrap_or(below.span),
            distribution: distribution.unwrap_or(below.distribution),
            correlation: value(self.jitter_correlation).unwrap_or(below.correlation),
        }
    }

    fn loss(&self, below: LossModel) -> LossModel {
        if let Some(bursts) = self.bursts {
            return LossModel::Gilbert(bursts.value.model());
        }
        if let Some(states) = self.states {
            return LossModel::States(states.value.model());
        }
        match (value(self.loss), value(self.loss_correlation)) {
            (None, None) => below,
            (Some(Probability::ZERO), None) => LossModel::None,
            (loss, correlation) => LossModel::Random(share(below.share(), loss, correlation)),
        }
    }

    fn reorder(
        &self,
        below: Option<ReorderSettings>,
    ) -> Result<Option<ReorderSettings>, LocatedFileError> {
        let probability = value(self.reorder);
        if probability == Some(Probability::ZERO) {
            return Ok(None);
        }
        if below.is_none() && probability.is_none() {
            return match (location(self.gap), location(self.reorder_correlation)) {
                (Some(location), _) => {
                    Err((location, ImpairmentFileErrorKind::Alone("gap", "reorder")))
                }
                (_, Some(location)) => Err((
                    location,
                    ImpairmentFileErrorKind::Alone("reorderCorrelation", "reorder"),
                )),
                _ => Ok(None),
            };
        }
        let before = below.unwrap_or(ReorderSettings {
            share: CorrelatedProbability::default(),
            gap: 1,
        });
        Ok(Some(ReorderSettings {
            share: share(before.share, probability, value(self.reorder_correlation)),
            gap: self.gap.map_or(before.gap, |gap| gap.value),
        }))
    }
}

fn value<T>(at: Option<Located<FromStrValue<T>>>) -> Option<T> {
    at.map(|at| at.value.0)
}

fn location<T>(at: Option<Located<T>>) -> Option<YamlLocation> {
    at.map(|at| at.spot)
}

/// Returns `below` with its probability and correlation replaced where given. A zero probability
/// also clears an inherited correlation.
fn share(
    below: CorrelatedProbability,
    probability: Option<Probability>,
    correlation: Option<Probability>,
) -> CorrelatedProbability {
    if probability == Some(Probability::ZERO) && correlation.is_none() {
        return CorrelatedProbability::default();
    }
    CorrelatedProbability {
        probability: probability.unwrap_or(below.probability),
        correlation: correlation.unwrap_or(below.correlation),
    }
}
