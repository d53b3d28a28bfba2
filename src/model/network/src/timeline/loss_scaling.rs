//! Changes the share of lost packets while keeping the pattern in which they are lost.

use longhaul_core::units::Probability;
use longhaul_shaping::{CorrelatedProbability, FourStateLoss, GilbertElliott, LossModel};

/// Returns a model that loses `share` of all packets, with the bursts or the correlation of
/// `model`. If no such model reaches `share`, the losses are independent.
pub(crate) fn with_share(model: LossModel, share: Probability) -> LossModel {
    let scaled = match model {
        _ if [Probability::ZERO, Probability::ONE].contains(&share) => None,
        LossModel::None => None,
        LossModel::Random(before) => Some(LossModel::Random(CorrelatedProbability {
            probability: share,
            ..before
        })),
        LossModel::Gilbert(model) => scale_gilbert(model, fraction(share)).map(LossModel::Gilbert),
        LossModel::States(model) => scale_states(model, fraction(share)).map(LossModel::States),
    };
    scaled.unwrap_or(share.into())
}

/// Changes how often bursts start. They get longer only if they already follow each other at once.
fn scale_gilbert(model: GilbertElliott, share: f64) -> Option<GilbertElliott> {
    let bad_per_good = (share - fraction(model.good_loss)) / (fraction(model.bad_loss) - share);
    let to_bad = (fraction(model.to_good) * bad_per_good).min(1.0);
    let to_good = probability(to_bad / bad_per_good).filter(|p| *p != Probability::ZERO)?;
    Some(GilbertElliott {
        to_bad: probability(to_bad)?,
        to_good,
        ..model
    })
}

/// Changes how often the good state is left, for bursts and for isolated losses alike.
fn scale_states(model: FourStateLoss, share: f64) -> Option<FourStateLoss> {
    let [p13, p31, p32, p23, p14] =
        [model.p13, model.p31, model.p32, model.p23, model.p14].map(fraction);
    // Packets in the other states for each packet in the good state.
    let lost = p13 / p31 + p14;
    let received = p13 / p31 * p32 / p23;
    let factor = share / (lost - share * (lost + received));
    probability(factor * (p13 + p14))?;
    Some(FourStateLoss {
        p13: probability(factor * p13)?,
        p14: probability(factor * p14)?,
        ..model
    })
}

fn fraction(probability: Probability) -> f64 {
    f64::from(probability.billionths()) / 1e9
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The range is checked.
fn probability(fraction: f64) -> Option<Probability> {
    Probability::from_billionths((fraction * 1e9).round() as u32).filter(|_| fraction >= 0.0)
}
