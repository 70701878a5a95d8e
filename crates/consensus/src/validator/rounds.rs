//! Numbers the rounds of all heights as consecutive views. Each height or round that this node
//! skips takes up one view.

/// The number of heights whose late votes can still find their views.
const KEPT: u64 = 128;
/// A view number before all real ones, so that calls with it have no effect.
const NO_VIEW: u64 = 0;

/// A height that this node has entered.
#[derive(Clone, Copy)]
struct Height {
    number: u64,
    /// The view of its round 0.
    first_view: u64,
    last_round: u64,
}

impl Height {
    fn view(self, round: u64) -> u64 {
        self.first_view.saturating_add(round)
    }
}

pub(super) struct Rounds {
    ring: Box<[Option<Height>]>,
    current: Option<Height>,
}

impl Default for Rounds {
    fn default() -> Rounds {
        Rounds { ring: vec![None; KEPT as usize].into(), current: None }
    }
}

fn slot(height: u64) -> usize {
    (height % KEPT) as usize
}

impl Rounds {
    /// Returns the height and the round that this node is in.
    pub fn current(&self) -> Option<(u64, u64)> {
        self.current.map(|height| (height.number, height.last_round))
    }

    pub fn clear(&mut self) {
        self.ring.fill(None);
        self.current = None;
    }

    /// Enters a round that is not before the current one, and returns its view.
    pub fn enter(&mut self, height: u64, round: u64) -> u64 {
        let entered =
            Height { number: height, first_view: self.view(height, 0), last_round: round };
        self.ring[slot(height)] = Some(entered);
        self.current = Some(entered);
        entered.view(round)
    }

    /// Returns the view of a round, or [`NO_VIEW`] if it is an earlier one that is not kept. For a
    /// later height, it assumes that the current height has no further round.
    pub fn view(&self, height: u64, round: u64) -> u64 {
        let Some(current) = self.current else {
            return height.max(NO_VIEW + 1).saturating_add(round);
        };
        if height == current.number {
            return current.view(round);
        }
        if height > current.number {
            let first_view =
                current.view(current.last_round).saturating_add(height - current.number);
            return first_view.saturating_add(round);
        }
        match self.ring[slot(height)] {
            Some(past) if past.number == height && round <= past.last_round => past.view(round),
            _ => NO_VIEW,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_and_early_rounds_have_the_views_in_which_they_are_entered() {
        let mut rounds = Rounds::default();
        let entered = [(10, 0), (10, 1), (10, 3), (11, 0), (13, 1)];
        let views = entered.map(|(height, round)| {
            let early = rounds.view(height, round);
            assert_eq!(rounds.enter(height, round), early);
            early
        });
        assert_eq!(views, [10, 11, 13, 14, 17]);
        assert_eq!(entered.map(|(height, round)| rounds.view(height, round)), views);
        for (height, round) in [(9, 0), (10, 4), (12, 0)] {
            assert_eq!(rounds.view(height, round), NO_VIEW);
        }
    }
}
