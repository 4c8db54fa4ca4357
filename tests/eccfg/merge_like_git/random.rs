//! Random choices.

use crate::fixture::Random;

pub trait RandomChoice {
    /// A random integer below `limit`.
    fn below(&mut self, limit: usize) -> usize;

    /// True with this probability.
    fn happens(&mut self, probability: f64) -> bool;

    fn pick<'a, T>(&mut self, all: &'a [T]) -> &'a T {
        &all[self.below(all.len())]
    }
}

impl RandomChoice for Random {
    fn below(&mut self, limit: usize) -> usize {
        ((self.fraction() * limit as f64) as usize).min(limit - 1)
    }

    fn happens(&mut self, probability: f64) -> bool {
        self.fraction() < probability
    }
}
