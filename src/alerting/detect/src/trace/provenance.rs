//! What the origin of a finding says about it, and about its relation to other findings. Pure.

use crate::records::incident::Finding;
use crate::records::origin::Origin;
use hourmark_model::domain::AppId;

impl Finding {
    /// Returns the app of the finding's origin, or the finding's own app if it has no origin.
    pub fn source(&self) -> &AppId {
        self.origin.as_ref().map_or(&self.app, |origin| &origin.app)
    }

    /// Returns whether no other app is known to cause the problem.
    pub fn is_at_source(&self) -> bool {
        *self.source() == self.app
    }

    /// Returns whether the origins of both findings lead to the same database or host, or into the same cycle.
    pub fn shares_place_with(&self, other: &Finding) -> bool {
        other.origin.as_ref().is_some_and(|origin| self.leads_to_place_of(origin))
    }

    /// Returns how many calls lie between the finding's app and its source.
    pub(crate) fn distance(&self) -> usize {
        self.origin.as_ref().filter(|_| !self.is_at_source()).map_or(0, |origin| origin.via.len() + 1)
    }

    /// Returns whether `origin` is the finding's source, or lies further along the same chain of calls.
    pub(crate) fn is_deepened_by(&self, origin: &Origin) -> bool {
        self.is_at_source() || origin.involves(self.source())
    }

    /// Returns whether `origin` is a different fault: in an app that is not behind the finding's source, or in another target.
    pub(crate) fn is_displaced_by(&self, origin: &Origin) -> bool {
        let targets = self
            .origin
            .as_ref()
            .filter(|own| own.app == origin.app)
            .and_then(|own| own.target.as_ref().zip(origin.target.as_ref()));
        !self.leads_to_place_of(origin)
            && (!self.is_deepened_by(origin) || targets.is_some_and(|(own, other)| own != other))
    }

    /// Removes hidden apps from the finding's origin and load, for a user who may not see those apps.
    pub fn conceal(&mut self, is_hidden: impl Fn(&AppId) -> bool) {
        self.origin = self.origin.take().and_then(|origin| origin.without(&is_hidden));
        self.load = self.load.take().and_then(|load| load.without(&is_hidden));
    }

    fn leads_to_place_of(&self, other: &Origin) -> bool {
        self.origin
            .as_ref()
            .is_some_and(|own| own.place == other.place && own.common_place().or(other.common_place()).is_some())
    }
}
