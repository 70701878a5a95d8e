//! A series of bounded length that covers a whole run, however long the run is.

/// A series in which every item stands for the same number of added values, except the last item,
/// which may stand for fewer. When the series is full, neighbouring items are merged.
#[derive(Clone, Debug)]
pub(super) struct Thinned<T> {
    items: Vec<T>,
    capacity: usize,
    merge: fn(T, T) -> T,
    values_per_item: u64,
    values: u64,
}

impl<T: Copy> Thinned<T> {
    /// Creates an empty series. `capacity` must be even. `merge` gets the earlier item first.
    pub(super) fn new(capacity: usize, merge: fn(T, T) -> T) -> Thinned<T> {
        Thinned { items: Vec::new(), capacity, merge, values_per_item: 1, values: 0 }
    }

    pub(super) fn push(&mut self, value: T) {
        let merge = self.merge;
        let starts_item = self.values.is_multiple_of(self.values_per_item);
        self.values += 1;
        if !starts_item && let Some(last) = self.items.last_mut() {
            *last = merge(*last, value);
            return;
        }
        if self.items.len() == self.capacity {
            self.items = self.items.chunks(2).map(|pair| merge(pair[0], pair[1])).collect();
            self.values_per_item *= 2;
        }
        self.items.push(value);
    }

    pub(super) fn items(&self) -> &[T] {
        &self.items
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_series_halves_its_resolution_evenly() {
        let mut sums = Thinned::new(4, |first: u64, second| first + second);
        for _ in 0..4 {
            sums.push(1);
        }
        assert_eq!(sums.items(), [1, 1, 1, 1]);
        sums.push(1);
        assert_eq!(sums.items(), [2, 2, 1]);
        for _ in 0..22 {
            sums.push(1);
        }
        assert_eq!(sums.items(), [8, 8, 8, 3]);
    }
}
