//! How the memory limit is divided among series, and the order in which series are evicted.
//!
//! The memory of a series here excludes its rows.

use crate::store::large::LargeMetrics;
use crate::store::priority::Purpose;
use crate::store::series::Series;
use std::cmp::Reverse;

/// A fraction of an amount of memory: a numerator and a denominator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Share(usize, usize);

impl Share {
    pub(crate) const fn of(self, bytes: usize) -> usize {
        bytes / self.1 * self.0
    }
}

/// Series are admitted up to this share of the limit.
pub(super) const SERIES: Share = Share(2, 3);
/// The series of alerts may exceed [`SERIES`] and [`RECORDED`] by this share of the limit.
pub(super) const ALERT_RESERVE: Share = Share(1, 16);
/// Series that have grown beyond this share are evicted down to [`SERIES`], to leave space for rows.
pub(super) const GROWN_SERIES: Share = Share(3, 4);
const _: () = assert!(
    SERIES.of(1 << 20) + ALERT_RESERVE.of(1 << 20) < GROWN_SERIES.of(1 << 20),
    "admitting a series must not cause an eviction"
);

/// Recorded series may use this share of the limit, so that rules with unbounded labels cannot
/// displace the application's series.
pub(super) const RECORDED: Share = Share(1, 4);

/// In a full store, [large](super::large) metrics lose their old rows first, down to this share of
/// the limit. The same holds on a full disk.
pub(crate) const LARGE: Share = Share(1, 4);

/// Ended series may use this share of the limit, or [`MIN_ENDED_BYTES`] if that is more.
pub(super) const ENDED: Share = Share(1, 4);
pub(super) const MIN_ENDED_BYTES: usize = 1 << 20;
/// Ended series are counted each time that they have grown by this share of what they may use.
pub(super) const ENDED_SLACK: Share = Share(1, 16);

/// The share of the series' memory that remains after one step of eviction.
pub(crate) const AFTER_EVICTION_STEP: Share = Share(7, 8);

/// Refused series are tried again only if this share of the limit is free for them.
pub(super) const WORTH_A_RETRY: Share = Share(1, 64);
/// An eviction lowers the limit for series that no rule reads. While less than [`RELAXING_USE`] of the
/// memory is in use, each retry raises that limit by [`RELAXING_STEP`] of the memory limit.
pub(super) const RELAXING_USE: Share = Share(1, 2);
pub(super) const RELAXING_STEP: Share = Share(1, 8);

/// Which series an eviction may remove. Each variant also includes the series of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Eviction {
    /// Series that ended so long ago that no rule reads them.
    Ended,
    /// Live series that are read for this purpose at most, and ended series that rules still read.
    UpTo(Purpose),
}

impl Eviction {
    pub(super) const NOT_READ: Eviction = Eviction::UpTo(Purpose::Queries);
    pub(super) const ALL: Eviction = Eviction::UpTo(Purpose::Pages);

    /// Which stored series a new one with this `purpose` may displace. That depends on whether its
    /// own metric is small, and whether that of the stored series is.
    pub(super) fn for_admission(
        purpose: Purpose,
        is_small: bool,
        is_stored_small: bool,
    ) -> Option<Eviction> {
        match purpose {
            _ if is_small && !is_stored_small => Some(Eviction::UpTo(purpose.max(Purpose::Rules))),
            Purpose::Pages => Some(Eviction::UpTo(Purpose::Rules)),
            _ if is_stored_small && !is_small => None,
            Purpose::Rules => Some(Eviction::UpTo(Purpose::Explanations)),
            Purpose::Explanations => Some(Eviction::NOT_READ),
            Purpose::Queries => Some(Eviction::Ended),
        }
    }
}

/// A series' place in the order of eviction. Lower ranks are evicted first. Unless pages read
/// them, the series of [large](super::large) metrics go before all those of other metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    LargeEndedUnread { last_seen: u64 },
    LargeLiveUnread(LiveRank),
    LargeEndedRead { last_seen: u64 },
    LargeLiveRead(Purpose, LiveRank),
    EndedUnread { last_seen: u64 },
    LiveUnread(LiveRank),
    EndedRead { last_seen: u64 },
    LiveRead(Purpose, LiveRank),
    EndedPaging { is_small: bool, last_seen: u64 },
    LivePaging(LiveRank),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LiveRank {
    is_small: bool,
    /// Histograms go first, because they have the largest rows.
    is_scalar: bool,
    /// The newest series go first, which keeps older metrics complete.
    serial: Reverse<u64>,
}

impl Rank {
    /// Returns the rank of a series at the snapshot number `now`. Snapshots are `step_ms` apart.
    pub(super) fn of(series: &Series, large: &LargeMetrics, now: u64, step_ms: u64) -> Rank {
        let is_small = !large.contains(series);
        let Series { last_seen, lookback_ms, serial, .. } = *series;
        if series.is_live {
            let rank = LiveRank {
                is_small,
                is_scalar: !series.key.is_histogram(),
                serial: Reverse(serial),
            };
            match series.purpose {
                Purpose::Queries if is_small => Rank::LiveUnread(rank),
                Purpose::Queries => Rank::LargeLiveUnread(rank),
                Purpose::Pages => Rank::LivePaging(rank),
                purpose if is_small => Rank::LiveRead(purpose, rank),
                purpose => Rank::LargeLiveRead(purpose, rank),
            }
        } else if now.saturating_sub(last_seen) * step_ms < u64::from(lookback_ms) {
            match series.purpose {
                Purpose::Pages => Rank::EndedPaging { is_small, last_seen },
                _ if is_small => Rank::EndedRead { last_seen },
                _ => Rank::LargeEndedRead { last_seen },
            }
        } else if is_small {
            Rank::EndedUnread { last_seen }
        } else {
            Rank::LargeEndedUnread { last_seen }
        }
    }

    /// The mildest eviction that may remove the series.
    pub(super) fn eviction(self) -> Eviction {
        match self {
            Rank::LargeEndedUnread { .. } | Rank::EndedUnread { .. } => Eviction::Ended,
            Rank::LargeLiveUnread(_)
            | Rank::LiveUnread(_)
            | Rank::LargeEndedRead { .. }
            | Rank::EndedRead { .. } => Eviction::NOT_READ,
            Rank::LargeLiveRead(purpose, _) | Rank::LiveRead(purpose, _) => Eviction::UpTo(purpose),
            // It gives way only to what pages need more, such as its successor.
            Rank::EndedPaging { .. } => Eviction::UpTo(Purpose::Rules),
            Rank::LivePaging(_) => Eviction::ALL,
        }
    }
}
