//! Reads the minutes that confirm or refute a suspicion.

use crate::confirming::rise::{self, Rise};
use crate::confirming::traffic::{self, Gap, before};
use crate::confirming::veto::Veto;
use crate::input::history::{History, Timeline, merged};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::burstiness::Burstiness;
use crate::measures::statistics::{Tally, highest};
use crate::measures::symptom::{Symptom, quantile_ms};
use crate::records::incident::{Criterion, Finding, Group, Numbers, Problem};
use crate::records::incident_times::IncidentTimes;
use crate::screening::suspects::{Screen, Suspicion, recent_count};
use crate::severity::parts::STOPPED_SHARE_MIN;
use crate::tuning::{
    BEFORE_MINUTES, CURRENT_MINUTES, HISTORY_MINUTES, JITTER_MINUTES, LASTING_MINUTES, MOST, NEWEST_MINUTES,
    RECENT_MINUTES, ROUTE_FRACTION, TOLERATED_FRACTION,
};
use futures::StreamExt as _;
use hourmark_model::domain::{AppId, Label, LabelName, Minute, Rollup, SketchConfig};
use hourmark_scan::{LabelFilter, SeriesRollups};

impl Reader<'_> {
    /// Returns the finding behind a suspicion, without an explanation and without numbers. A rise that has not lasted yet is only noted.
    pub async fn examine(&self, app: &AppId, suspicion: &Suspicion) -> Result<Option<Finding>, Error> {
        let Suspicion { problem, scope, .. } = suspicion.clone();
        if matches!(problem, Problem::Silent | Problem::Quieter) {
            return self.examine_traffic(app, problem, scope).await;
        }
        let history = self.history(app, scope.as_ref()).await?;
        let app = app.clone();
        let find = move |sketch: &SketchConfig| {
            let rise = match (problem, &scope) {
                (Problem::Failing, None) => rise::find_failures(&history, sketch),
                _ => rise::find(problem, &history.today, &history, sketch),
            };
            let has_lasted = rise.is_some();
            let rise = rise.or_else(|| rise::find_unconfirmed(problem, &history, sketch))?;
            Some((Finding { scope, ..of_rise(app, problem, rise, &history) }, rise, has_lasted))
        };
        let Some((finding, rise, has_lasted)) = self.compute(find).await else { return Ok(None) };
        if !has_lasted {
            self.unconfirmed().push(finding);
            return Ok(None);
        }
        let is_vetoed = self.is_usual_and_harmless(rise, &finding).await?
            || self.vetoes_if_harmless(Veto::ChangeOfMix, self.is_change_of_mix(&finding).await?, &finding).await?;
        Ok((!is_vetoed).then_some(finding))
    }

    /// Returns whether a veto applies, given whether its condition holds. The veto never discards a finding that would be critical.
    pub async fn vetoes_if_harmless(&self, veto: Veto, holds: bool, finding: &Finding) -> Result<bool, Error> {
        // Boxing keeps the futures of all examinations small.
        let applies = holds && !Box::pin(self.would_be_critical(finding)).await?;
        Ok(self.known.vetoes.apply(veto, applies))
    }

    async fn is_usual_and_harmless(&self, rise: Rise, finding: &Finding) -> Result<bool, Error> {
        let is_usual = rise.is_spike || rise.is_daily;
        if !is_usual || Box::pin(self.would_be_critical(finding)).await? {
            return Ok(false);
        }
        let vetoes = &self.known.vetoes;
        Ok(vetoes.apply(Veto::UsualSpike, rise.is_spike) || vetoes.apply(Veto::DailyRise, rise.is_daily))
    }

    /// Looks for a value of a label that has a problem, although its app is within the tolerance.
    pub async fn examine_labels(
        &self,
        app: &AppId,
        problem: Problem,
        screen: &Screen,
    ) -> Result<Option<Finding>, Error> {
        let Some(label) = self.suspicious_label(app, problem, screen).await? else { return Ok(None) };
        let scope = Some(Group::Label(label));
        let own = self.history(app, scope.as_ref()).await?;
        let whole = History { is_part: true, ..self.history(app, None).await? };
        let incidents = IncidentTimes::of_app(self.known, app);
        let app = app.clone();
        let find = move |sketch: &SketchConfig| {
            let rise = rise::find(problem, &own.today, if own.days.is_empty() { &whole } else { &own }, sketch)?;
            let tally = |timeline: &Timeline, minutes| {
                rise.level.symptom.tallies(timeline.within(minutes), sketch).into_iter().sum::<Tally>()
            };
            let during = rise.start..own.now.end();
            let earlier = tally(&whole.today, incidents.healthy_before(rise.start));
            // A new instance that only replaces an equally slow instance adds no bad requests to its app.
            let added = tally(&whole.today, during.clone()).excess(earlier.share());
            let is_added = added >= MOST * tally(&own.today, during).excess(rise.level.usual);
            let is_live = own.today.samples(own.now.last(NEWEST_MINUTES)) > 0.0;
            // Regions and machines differ, so a value without a history of its own gets a higher tolerance.
            let is_large = !own.days.is_empty() || rise.share >= rise.level.for_part().tolerated;
            let is_vetoed = own.vetoes.apply(Veto::ReplacedLabel, !is_added)
                || own.vetoes.apply(Veto::RemovedLabel, !is_live)
                || own.vetoes.apply(Veto::NewLabel, !is_large);
            (!is_vetoed).then(|| (Finding { scope, ..of_rise(app, problem, rise, &own) }, rise))
        };
        let Some((finding, rise)) = self.compute(find).await else { return Ok(None) };
        Ok((!self.is_usual_and_harmless(rise, &finding).await?).then_some(finding))
    }

    /// Looks for a value of a label that has stopped, such as a region.
    pub async fn examine_stopped_label(&self, app: &AppId) -> Result<Option<Finding>, Error> {
        let recent = self.now.ago(LASTING_MINUTES)..self.now.end();
        let periods = [before(self.now.ago(RECENT_MINUTES)), recent];
        let mut names = self.label_names(app, periods[0].clone()).await?;
        names.retain(|name| !name.is_version() && name.as_str() != LabelName::INSTANCE);
        for name in names {
            let values = Selection { labels: LabelFilter::Each(name.clone()), ..select(app, None, &periods) };
            let series = self.series(values).await?;
            let earlier = |series: &SeriesRollups| series.of(0).map_or(0, Rollup::count) as f64;
            let count_min = series.first().map_or(0.0, |whole| STOPPED_SHARE_MIN * earlier(whole));
            let stopped = series.iter().filter(|value| value.of(1).is_none() && earlier(value) >= count_min);
            let Some(value) = stopped.filter_map(|value| value.route.clone()).next() else { continue };
            let label = Group::Label(Label { name, value });
            if !label.is_other() && !label.is_staging(&self.known.environments) {
                return self.examine_traffic(app, Problem::Silent, Some(label)).await;
            }
        }
        Ok(None)
    }

    /// Fills in the current and the usual numbers of an explained finding. The usual numbers leave out incidents.
    pub async fn describe(&self, mut finding: Finding) -> Result<Finding, Error> {
        let incidents = IncidentTimes::of_series(self.known, &finding);
        let history = self.history(&finding.app, finding.gauged().as_ref()).await?;
        let describe = move |sketch: &SketchConfig| {
            let earlier = history.today.within(before(finding.start.0));
            let mut references: Vec<_> = rise::healthy_minutes(&history, &incidents, finding.start.0)
                .into_iter()
                .map(|minutes| (merged(minutes, sketch), minutes.len()))
                .collect();
            let symptom = match finding.criterion {
                Criterion::Share { symptom, .. } => symptom,
                Criterion::Traffic { .. } | Criterion::Budget { .. } => Symptom::Failed,
            };
            references.sort_by(|one, other| {
                symptom.tally(&one.0, sketch).share().total_cmp(&symptom.tally(&other.0, sketch).share())
            });
            let has_past = !history.days.is_empty() || earlier.iter().any(|minute| minute.count() > 0);
            if let Some((usual, length)) = references.get(references.len() / 2).filter(|_| has_past) {
                finding.span_minutes = *length as f64;
                finding.usual_median_ms = Some(quantile_ms(usual, 0.5, sketch));
                finding.from_buckets |= usual.buckets().is_some();
                let mut usual = Numbers::of(usual, sketch);
                if let Criterion::Traffic { rate, .. } = finding.criterion {
                    usual.count = (rate * finding.span_minutes).round() as u64;
                }
                finding.usual = Some(usual);
            }
            finding.measure(&history, sketch);
            finding
        };
        Ok(self.compute(describe).await)
    }

    async fn history(&self, app: &AppId, scope: Option<&Group>) -> Result<History, Error> {
        let now = self.now;
        let today = self.today(app, scope, HISTORY_MINUTES).await?;
        let days = self.days(app, scope, now.ago(2 * JITTER_MINUTES)..now.end() + JITTER_MINUTES, 0).await?;
        Ok(History {
            now,
            today,
            days,
            from: self.known.last_recovery(app),
            is_part: scope.is_some(),
            vetoes: self.known.vetoes.clone(),
        })
    }

    async fn suspicious_label(&self, app: &AppId, problem: Problem, screen: &Screen) -> Result<Option<Label>, Error> {
        let mut suspects = Vec::new();
        for name in self.label_names(app, self.now.last(CURRENT_MINUTES)).await? {
            let values = Selection { labels: LabelFilter::Each(name.clone()), ..select(app, None, &screen.periods) };
            let series = self.survey(values).map(|(_, page)| page.series).concat().await;
            let screen = screen.clone();
            let worst = move |sketch: &SketchConfig| {
                let (whole, values) = series.split_first()?;
                let excesses = values
                    .iter()
                    .filter_map(|value| Some((value, screen.excess_of_value(problem, value, whole, sketch)?)));
                let (value, excess) = highest(excesses, |(_, excess)| *excess)?;
                // A bad instance and its region have the same excess. The instance scores higher, because it has fewer requests.
                let score = excess * excess / recent_count(value);
                Some((Label { name, value: value.route.clone()? }, score))
            };
            suspects.extend(self.compute(worst).await);
        }
        Ok(highest(suspects, |(_, score)| *score).map(|(label, _)| label))
    }

    async fn examine_traffic(
        &self,
        app: &AppId,
        problem: Problem,
        scope: Option<Group>,
    ) -> Result<Option<Finding>, Error> {
        let now = self.now;
        let today = self.today(app, scope.as_ref(), HISTORY_MINUTES).await?;
        let find = if problem == Problem::Silent { traffic::silence } else { traffic::drop };
        let vetoes = &self.known.vetoes;
        let gap = find(&today, now, &Burstiness::NONE, vetoes);
        // Most suspects are jobs, which have no gap and need no further reads.
        let may_be_absent = problem == Problem::Silent
            && scope.is_none()
            && today.samples(now.last(HISTORY_MINUTES - BEFORE_MINUTES)) == 0.0;
        if gap.is_none() && !may_be_absent {
            return Ok(None);
        }
        if let (Some(gap), Some(part)) = (gap, &scope)
            && (vetoes.apply(Veto::RouteWithApp, !self.has_stopped_alone(app, gap).await?)
                || vetoes.apply(Veto::RenamedRoute, self.is_replaced(app, part, gap).await?))
        {
            return Ok(None);
        }
        let mut days = self.days(app, scope.as_ref(), now.ago(HISTORY_MINUTES)..now.end() + JITTER_MINUTES, 0).await?;
        let recount = gap.map_or(1.0, |gap| traffic::daily_recount(&days, &today, gap.start));
        let as_on_earlier_days = |gap: Gap| Gap { rate: gap.rate / recount, ..gap };
        if let Some(gap) = gap {
            traffic::remove_days_off(&mut days, as_on_earlier_days(gap));
        }
        let history = History {
            now,
            today,
            days,
            from: self.known.last_recovery(app),
            is_part: scope.is_some(),
            vetoes: vetoes.clone(),
        };
        let found = match gap {
            Some(gap) => find(&history.today, now, &Burstiness::of(&history, gap.start), vetoes)
                .or_else(|| (!vetoes.apply(Veto::UsualDip, true)).then_some(gap))
                .filter(|gap| gap.left == 0.0 || gap.start >= history.from),
            None => traffic::absence(&history),
        };
        let Some(found @ Gap { start, rate, left }) = found else { return Ok(None) };
        let scale =
            traffic::daily_rate(&history.days, &before(start)).filter(|daily| *daily > 0.0).map(|daily| rate / daily);
        let finding = Finding::new(app.clone(), problem, Minute(start), Criterion::Traffic { rate, scale, left });
        let finding =
            Finding { scope, began_earlier: start == history.today.start, excess: rate * (1.0 - left), ..finding };

        let mut is_daily = gap.is_some() && traffic::is_expected(as_on_earlier_days(found), &history);
        // A single earlier outage at this time must not hide a crash. Unlike a crash, an early close on Fridays begins with a decline.
        let usual_rate = recount * traffic::daily_rate(&history.days, &(start..now.end())).unwrap_or(0.0);
        let is_dead = problem == Problem::Silent && finding.scope.is_none();
        let may_be_crash = scale.is_some_and(|scale| scale >= TOLERATED_FRACTION * recount)
            && usual_rate > 0.0
            && (is_dead
                || (traffic::is_sudden(found, &history.today) && left * rate <= TOLERATED_FRACTION * usual_rate));
        // The harm of a crash loop shows only after several silences, so last week's loop must not hide today's first silence.
        if is_daily && may_be_crash && is_dead && self.known.judges_harm {
            is_daily = traffic::is_expected_without_last_week(as_on_earlier_days(found), history);
        }
        let is_vetoed = if may_be_crash {
            self.vetoes_if_harmless(Veto::DailyGap, is_daily, &finding).await?
        } else {
            vetoes.apply(Veto::DailyGap, is_daily)
        };
        Ok((!is_vetoed).then_some(finding))
    }

    /// Returns whether a route has almost stopped, while the rest of its app has kept its traffic.
    async fn has_stopped_alone(&self, app: &AppId, gap: Gap) -> Result<bool, Error> {
        if gap.left > ROUTE_FRACTION || self.now.since(gap.start) < f64::from(LASTING_MINUTES) {
            return Ok(false);
        }
        let whole = self.today(app, None, HISTORY_MINUTES).await?;
        let rest_before = whole.rate(before(gap.start)) - gap.rate;
        Ok(rest_before > 0.0
            && whole.rate(gap.start..self.now.settled()) - gap.left * gap.rate > TOLERATED_FRACTION * rest_before)
    }
}

fn of_rise(app: AppId, problem: Problem, rise: Rise, history: &History) -> Finding {
    let History { now, today, .. } = history;
    let Rise { level, start, share, .. } = rise;
    let criterion =
        Criterion::Share { symptom: level.symptom, usual: level.usual, tolerated: level.tolerated, found: share };
    let rate = today.rate(start..now.end()) * f64::from(now.end() - start) / now.since(start);
    // The first minutes of a long problem may look normal by chance.
    let began_earlier = start < today.start + LASTING_MINUTES;
    let start = Minute(if began_earlier { today.start } else { start });
    Finding { began_earlier, excess: (share - level.usual) * rate, ..Finding::new(app, problem, start, criterion) }
}
