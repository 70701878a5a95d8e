//! Records into a replica's [series](crate::series): its histograms, which may be sampled, the
//! stages of its writes, and the series of each member. All of these move when the replica gets
//! other series.

pub(crate) mod binding;
pub(crate) mod link;
pub(crate) mod member;
pub(crate) mod sampling;
pub(crate) mod stages;
pub(crate) mod symptoms;
