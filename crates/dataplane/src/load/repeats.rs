//! Publications that are sent again, as by clients that did not get the answer.

use std::sync::Arc;

use histories::history::Value;
use histories::seed::Rng;

/// Chooses the publications that a client repeats.
#[derive(Clone, Debug)]
pub struct Repeats {
    share: f64,
    rng: Rng,
    published: Vec<(Arc<str>, Value)>,
}

impl Repeats {
    /// The most publications remembered; later ones replace earlier ones.
    const MAX_PUBLISHED: usize = 10_000;

    /// Repeats a `share` of the publications, 0 to 1.
    pub fn new(share: f64, rng: Rng) -> Self {
        Self { share, rng, published: Vec::new() }
    }

    /// The publication to repeat instead of a new one, if any.
    pub fn draw(&mut self) -> Option<(Arc<str>, Value)> {
        let hit = self.rng.unit() < self.share;
        let place = self.rng.below(self.published.len().max(1) as u64);
        self.published.get(place as usize).filter(|_| hit).cloned()
    }

    /// Records an acknowledged publication.
    pub fn published(&mut self, key: &Arc<str>, value: &Value) {
        let message = (Arc::clone(key), value.clone());
        match self.published.len() < Self::MAX_PUBLISHED {
            true => self.published.push(message),
            false => {
                let place = self.rng.below(Self::MAX_PUBLISHED as u64);
                self.published[place as usize] = message;
            }
        }
    }
}
