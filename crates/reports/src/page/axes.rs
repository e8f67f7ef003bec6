//! The frame and the axes of a chart.

use std::fmt::Write as _;

use super::{escape, shown};

pub(super) fn svg_start(class: &str, [width, height]: [f64; 2], about: &str) -> String {
    let about = escape(about);
    format!("<svg class=\"{class}\" viewBox=\"0 0 {width} {height}\" role=\"img\" aria-label=\"{about}\">")
}

/// Draws a labelled horizontal grid line.
pub(super) fn level(out: &mut String, [left, right]: [f64; 2], y: f64, name: &str) {
    let _ = write!(
        out,
        "<line class=\"lane\" x1=\"{left}\" y1=\"{y:.1}\" x2=\"{right:.1}\" y2=\"{y:.1}\"/>\
         <text class=\"level\" x=\"{:.1}\" y=\"{:.1}\">{name}</text>",
        left - 6.0,
        y + 4.0
    );
}

/// Draws a label of the horizontal axis.
pub(super) fn tick(out: &mut String, x: f64, y: f64, name: &str) {
    let _ = write!(out, "<text class=\"tick-name\" x=\"{x:.1}\" y=\"{y:.1}\">{}</text>", shown(name));
}

/// A multiple of `step`, with as many digits as that has.
pub(super) fn in_steps(value: f64, step: f64) -> String {
    let digits = if step < 1.0 { (-step.log10()).ceil() as usize } else { 0 };
    format!("{value:.digits$}")
}

/// Rounds up to 1, 2 or 5 times a power of ten.
pub(super) fn nice(rough: f64) -> f64 {
    let power = 10_f64.powf(rough.max(1e-9).log10().floor());
    let steps = [1.0, 2.0, 5.0, 10.0].map(|factor| factor * power);
    steps.into_iter().find(|step| *step >= rough * 0.999).unwrap_or(power * 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_rounded_up_to_1_2_or_5_times_a_power_of_ten() {
        for (rough, step) in [(0.7, 1.0), (1.0, 1.0), (1.1, 2.0), (0.03, 0.05), (60.0, 100.0), (450.0, 500.0)]
        {
            assert!((nice(rough) - step).abs() < 1e-9, "{rough}: {}", nice(rough));
        }
    }
}
