//! Colour maps: sequential, diverging and categorical, with legible text colours.

use std::fmt;

/// An sRGB colour with 8 bits per channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rgb(pub u8, pub u8, pub u8);

/// Black, used for text on light cells.
pub(super) const BLACK: Rgb = Rgb(0, 0, 0);
/// White, used for text on dark cells.
pub(super) const WHITE: Rgb = Rgb(255, 255, 255);

/// Eleven points of viridis, interpolated linearly. Reversed so that longer delays are darker.
const SEQUENTIAL: [Rgb; 11] = [
    Rgb(253, 231, 37),
    Rgb(189, 223, 38),
    Rgb(122, 209, 81),
    Rgb(68, 191, 112),
    Rgb(34, 168, 132),
    Rgb(33, 145, 140),
    Rgb(42, 120, 142),
    Rgb(53, 95, 141),
    Rgb(65, 68, 135),
    Rgb(72, 36, 117),
    Rgb(68, 1, 84),
];

/// Blue, white, orange. The blue end is darker than the orange one, so that the ends also differ in
/// greyscale.
const DIVERGING: [Rgb; 9] = [
    Rgb(8, 40, 100),
    Rgb(22, 92, 165),
    Rgb(86, 146, 204),
    Rgb(172, 205, 232),
    Rgb(250, 250, 250),
    Rgb(253, 214, 170),
    Rgb(246, 164, 90),
    Rgb(224, 112, 28),
    Rgb(172, 70, 6),
];

/// The colour-blind-safe categorical palette of Okabe and Ito (2008), ordered so that neighbours
/// differ in lightness. The yellow is darkened to stay visible on paper.
const CATEGORIES: [Rgb; 8] = [
    Rgb(0, 114, 178),
    Rgb(230, 159, 0),
    Rgb(0, 158, 115),
    Rgb(204, 121, 167),
    Rgb(213, 94, 0),
    Rgb(86, 180, 233),
    Rgb(64, 64, 64),
    Rgb(158, 148, 36),
];

/// Number of distinct colours in the categorical palette.
pub(super) const CATEGORY_COUNT: usize = CATEGORIES.len();

/// Returns the colour of category `number`, cycling through the palette.
pub(super) fn category(number: usize) -> Rgb {
    CATEGORIES[number % CATEGORIES.len()]
}

/// Formats the colour as `#rrggbb`.
impl fmt::Display for Rgb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{:02x}{:02x}{:02x}", self.0, self.1, self.2)
    }
}

impl Rgb {
    /// Returns the WCAG 2 relative luminance: 0 for black, 1 for white.
    pub(super) fn luminance(self) -> f64 {
        let [red, green, blue] = [self.0, self.1, self.2].map(linearize);
        0.2126 * red + 0.7152 * green + 0.0722 * blue
    }

    /// Returns the WCAG 2 contrast ratio of two colours, from 1 to 21.
    pub(super) fn contrast(self, other: Self) -> f64 {
        let a = self.luminance();
        let b = other.luminance();
        (a.max(b) + 0.05) / (a.min(b) + 0.05)
    }

    /// Returns black or white, whichever is more legible on this colour.
    pub(super) fn text_colour(self) -> Self {
        if self.contrast(BLACK) >= self.contrast(WHITE) {
            BLACK
        } else {
            WHITE
        }
    }
}

/// Converts an sRGB channel to linear intensity from 0 to 1.
fn linearize(channel: u8) -> f64 {
    let share = f64::from(channel) / 255.0;
    if share <= 0.040_45 {
        share / 12.92
    } else {
        ((share + 0.055) / 1.055).powf(2.4)
    }
}

/// Returns the colour at position `share` of the sequential colour map. The position is clamped to
/// [0, 1].
pub(super) fn sequential(share: f64) -> Rgb {
    interpolate(&SEQUENTIAL, share)
}

/// Returns the colour at position `share` of the diverging colour map, whose centre is 0.5. The
/// position is clamped to [0, 1].
pub(super) fn diverging(share: f64) -> Rgb {
    interpolate(&DIVERGING, share)
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn interpolate(points: &[Rgb], share: f64) -> Rgb {
    let position = share.clamp(0.0, 1.0) * (points.len() - 1) as f64;
    let below = (position.floor() as usize).min(points.len() - 2);
    let part = position - below as f64;
    let low = points[below];
    let high = points[below + 1];
    let [red, green, blue] = [(low.0, high.0), (low.1, high.1), (low.2, high.2)]
        .map(|(a, b)| (f64::from(a) + part * (f64::from(b) - f64::from(a))).round() as u8);
    Rgb(red, green, blue)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Maximum luminance error caused by rounding colour channels to 8 bits.
    const ROUNDING: f64 = 0.004;

    #[test]
    fn luminance_matches_published_values() {
        assert!((Rgb(255, 0, 0).luminance() - 0.2126).abs() < 1e-9);
        assert!((BLACK.contrast(WHITE) - 21.0).abs() < 1e-9);
        // #767676 is known as the lightest grey with a contrast ratio of 4.5 on white.
        assert!((4.5..4.6).contains(&Rgb(0x76, 0x76, 0x76).contrast(WHITE)));
    }

    #[test]
    fn category_colours_are_distinguishable() {
        for number in 0..CATEGORIES.len() {
            let colour = category(number);
            let next = category(number + 1);
            assert!(colour.contrast(WHITE) >= 2.0, "{colour:?}");
            let distance: u32 = [(colour.0, next.0), (colour.1, next.1), (colour.2, next.2)]
                .iter()
                .map(|(a, b)| u32::from(a.abs_diff(*b)))
                .sum();
            assert!(
                colour.contrast(next) >= 1.1 && distance > 100,
                "{colour:?} {next:?}"
            );
        }
    }

    proptest! {
        #[test]
        fn text_is_legible_on_colour_maps(share in 0.0f64..=1.0) {
            for cell in [sequential(share), diverging(share)] {
                prop_assert!(cell.contrast(cell.text_colour()) >= 4.5);
            }
        }

        #[test]
        fn text_is_legible_on_any_colour(r: u8, g: u8, b: u8) {
            let cell = Rgb(r, g, b);
            prop_assert!(cell.contrast(cell.text_colour()) >= 4.5);
        }

        #[test]
        fn higher_values_are_darker(a in 0.0f64..=1.0, b in 0.0f64..=1.0) {
            let low = a.min(b);
            let high = a.max(b);
            prop_assert!(sequential(low).luminance() + ROUNDING >= sequential(high).luminance());
        }

        #[test]
        fn diverging_colours_darken_away_from_zero(a in 0.0f64..=0.5, b in 0.0f64..=0.5) {
            let near = a.min(b);
            let far = a.max(b);
            for side in [-1.0, 1.0] {
                prop_assert!(diverging(0.5 + side * near).luminance() + ROUNDING >= diverging(0.5 + side * far).luminance());
            }
        }
    }
}
