//! Lists of apps for others than those who may see all: for a key with a scope, and for counting them.

use crate::error::Error;
use crate::execute::Query;
use crate::read::replica::AppsPage;
use crate::request::{APPS_MAX, Consistency};
use crate::response::AsOf;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, slot_of};
use hourmark_model::format::AppSelection;

impl Query {
    /// Like [`Query::apps`], with only the apps of a scope. `as_of` is that of the first read, which is the oldest.
    pub async fn apps_within(
        &self,
        scope: &Scope,
        selection: &AppSelection,
        consistency: &Consistency,
    ) -> Result<(AppsPage, Vec<AsOf>), Error> {
        let (mut all, mut as_of) = (AppsPage::default(), None);
        for pattern in scope.within(&selection.prefix) {
            // An app comes first among those that begin with its name. One more than is wanted tells whether there is another page.
            let apps_max = if pattern.is_prefix { (selection.apps_max - all.apps.len()).max(1) } else { 1 };
            let part = AppSelection { prefix: pattern.text.clone(), after: selection.after.clone(), apps_max };
            let (page, read_as_of) = self.apps(&part, consistency).await?;
            as_of.get_or_insert(read_as_of);
            all.apps.extend(page.apps.into_iter().filter(|found| pattern.fits(found.app.as_str())));
            all.has_more = all.apps.len() > selection.apps_max || (page.has_more && pattern.is_prefix);
            if all.has_more {
                all.apps.truncate(selection.apps_max);
                break;
            }
        }
        Ok((all, as_of.unwrap_or_default()))
    }

    /// The next names of all apps with acked events; none at the end.
    pub async fn app_names(&self, after: Option<&AppId>) -> Result<Vec<AppId>, String> {
        let selection = AppSelection { prefix: String::new(), after: after.map(AppId::to_string), apps_max: APPS_MAX };
        let (page, _) = self.apps(&selection, &Consistency::Linearizable).await.map_err(|error| error.to_string())?;
        Ok(page.apps.into_iter().map(|found| found.app).collect())
    }

    /// Whether an app has acked events.
    pub async fn has_app(&self, app: &str) -> Result<bool, String> {
        let selection = AppSelection { prefix: app.to_owned(), after: None, apps_max: 1 };
        let found = self.apps_of(self.partition_of(slot_of(app)), &selection, &Consistency::Linearizable).await;
        let (page, _) = found.map_err(|error| error.to_string())?;
        Ok(page.apps.first().is_some_and(|first| first.app.as_str() == app))
    }
}
