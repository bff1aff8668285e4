//! Finds the apps behind targets, by joining the [links](hourmark_model::domain::Link) of calls with those of requests.
//!
//! Reading the links of all requests is the expensive side. So hours are joined from the newest to the oldest, and only while they have a
//! target that is still worth it.

use super::links::Links;
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use hourmark_model::domain::{AppId, Hour, Route, owner_of};
use hourmark_scan::{AppFilter, LINK_HOURS_MAX, LinkPage};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A rare caller may have no match within a short time range.
const HOURS_BEFORE: u32 = 3;

/// In how many hours a target is looked up, if it has a match and if it has none. The newest hour may have only just begun.
const ATTEMPTS_IF_FOUND: usize = 2;
const ATTEMPTS_MAX: usize = 4;

/// No earlier hour is read after so many links. 10,000 routes have half a million links in an hour.
const LINKS_MAX: usize = 2_000_000;

/// The memory for one link of a call, with its share of the target.
const LINK_BYTES: usize = 48;

/// The apps behind each companion's target.
#[derive(Default)]
pub struct Callees {
    numbers: BTreeMap<(AppId, Option<Route>), usize>,
    targets: Vec<Target>,
    links_read: usize,
}

#[derive(Default)]
struct Target {
    apps: BTreeSet<AppId>,
    /// The hours so far in which it has links.
    hours: BTreeSet<Hour>,
}

impl Callees {
    /// Returns the apps that a target has been proven to lead to.
    pub fn of(&self, companion: &AppId, target: &Route) -> Vec<AppId> {
        let number = self.numbers.get(&(companion.clone(), Some(target.clone())));
        number.into_iter().flat_map(|number| &self.targets[*number].apps).cloned().collect()
    }

    /// Returns the apps that the same target of a caller's sidecar leads to. Istio names the sidecar of `web` as `web.NAMESPACE`.
    ///
    /// The sidecar's span is between the call and the request, so no link joins those two.
    pub fn of_sidecar(&self, companion: &AppId, target: &Route) -> Vec<AppId> {
        let Ok(prefix) = AppId::new(&sidecar_prefix(companion.owner().as_str())) else { return Vec::new() };
        let later = self.numbers.range((prefix.clone(), None)..);
        let of_sidecars = later.take_while(|((app, _), _)| app.as_str().starts_with(prefix.as_str()));
        let same = of_sidecars.filter(|((_, name), _)| name.as_ref() == Some(target));
        let apps: BTreeSet<&AppId> = same.flat_map(|(_, number)| &self.targets[*number].apps).collect();
        apps.into_iter().cloned().collect()
    }

    /// Adds the links of the targets that are worth another attempt to `wanted`, each with the number of its target.
    fn add_calls(&mut self, hour: Hour, page: LinkPage, wanted: &mut Vec<(u64, usize)>) {
        for (companion, name, hashes) in page.series {
            let number = *self.numbers.entry((companion, name)).or_insert(self.targets.len());
            self.targets.resize_with(self.numbers.len(), Target::default);
            self.links_read += hashes.len();
            let target = &mut self.targets[number];
            target.hours.insert(hour);
            if target.hours.len() <= if target.apps.is_empty() { ATTEMPTS_MAX } else { ATTEMPTS_IF_FOUND } {
                wanted.extend(hashes.into_iter().map(|hash| (hash, number)));
            }
        }
    }

    fn add_requests(&mut self, page: LinkPage, wanted: &[(u64, usize)]) {
        for (app, _, hashes) in page.series {
            self.links_read += hashes.len();
            for found in hashes.iter().filter_map(|hash| wanted.binary_search_by_key(hash, |(hash, _)| *hash).ok()) {
                self.targets[wanted[found].1].apps.insert(app.clone());
            }
        }
    }
}

impl Query {
    /// Looks up the targets of these companions. The result can name any app, whatever the scope of the key.
    pub(super) async fn callees(
        &self,
        companions: &[AppFilter],
        hours: Range<Hour>,
        consistency: &Consistency,
    ) -> Result<Callees, Error> {
        let sidecars = companions
            .iter()
            .filter(|filter| !filter.is_prefix)
            .map(|filter| AppFilter::new(sidecar_prefix(owner_of(&filter.text)), true).calls());
        let companions: Vec<AppFilter> = companions.iter().cloned().chain(sidecars).collect();
        let first = Hour(hours.start.0.saturating_sub(HOURS_BEFORE));
        let mut next = hours.end.0.checked_sub(1).map(Hour);
        let mut callees = Callees::default();
        let mut of_calls = Links::new(self, &companions, first, consistency);
        for _ in 0..LINK_HOURS_MAX {
            let Some(hour) = next.filter(|hour| *hour >= first && callees.links_read < LINKS_MAX) else { break };
            let mut wanted = Vec::new();
            let add_calls = |page| {
                callees.add_calls(hour, page, &mut wanted);
                self.reserve(wanted.len() * LINK_BYTES)
            };
            next = of_calls.read(hour, add_calls).await?;
            if !wanted.is_empty() {
                let wanted = self.compute(|| unambiguous(wanted)).await;
                let add_requests = |page| {
                    callees.add_requests(page, &wanted);
                    Ok(())
                };
                Links::new(self, &[AppFilter::all()], hour, consistency).read(hour, add_requests).await?;
            }
        }
        Ok(callees)
    }
}

fn sidecar_prefix(app: &str) -> String {
    format!("{app}.")
}

/// Sorts links, and drops those of several targets. They come from senders that repeat their IDs, and prove nothing.
fn unambiguous(mut links: Vec<(u64, usize)>) -> Vec<(u64, usize)> {
    links.sort_unstable();
    links.dedup();
    links.chunk_by(|one, next| one.0 == next.0).filter(|equal| equal.len() == 1).flatten().copied().collect()
}

/// Returns the app and the namespace that a target spells out: `cart`, `cart:8080` or `cart.shop.svc`. A public host is taken as a whole.
pub fn spelled_app(target: &str) -> (&str, Option<&str>) {
    let host = target.split(':').next().unwrap_or_default();
    let service = host.trim_end_matches(".cluster.local").strip_suffix(".svc").and_then(|name| name.split_once('.'));
    service
        .filter(|(_, namespace)| !namespace.contains('.'))
        .map_or((host, None), |(app, namespace)| (app, Some(namespace)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_a_service_is_shortened() {
        assert_eq!(spelled_app("cart.shop.svc.cluster.local:81"), ("cart", Some("shop")));
        for host in ["api.example.com", "api.eu.svc.vendor.example", "pod.cart.shop.svc", "mysql orders"] {
            assert_eq!(spelled_app(host), (host, None));
        }
    }
}
