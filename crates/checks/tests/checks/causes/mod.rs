//! The text of each cause, and when it is empty.

pub mod arrival;
pub mod deposed;
pub mod elected;
pub mod lost;
pub mod messages;
pub mod misleading;
pub mod overtaken;
pub mod quorum;
pub mod reads;
pub mod repeated;
pub mod replaced;
pub mod restart;
pub mod rules;
pub mod sent;
pub mod shown;
pub mod stores;
pub mod terms;
pub mod timestamps;
