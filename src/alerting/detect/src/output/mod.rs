//! Groups, orders and formats problems for people.

pub(crate) mod pages;
pub(crate) mod ranking;
pub(crate) mod view;
