//! Converts an incident to the frozen structs of all versions, and back.

use super::enums::{StoredGroup, StoredNotice, StoredSign};
use super::frozen::{
    AcknowledgementV4, ClosureV1, DeployV1, DeployV2, FindingV1, FindingV2, HarmV9, IncidentV1, IncidentV2, IncidentV4,
    IncidentV8, IncidentV9, IncidentV10, IncidentV11, KindV2, LoadV8, NumbersV1, OriginV4, OriginV8, ReadingV2,
};
use hourmark_detect::{
    Acknowledgement, Closure, Contrast, Deploy, Finding, FindingKind, Harm, Incident, KeyScope, Load, Numbers,
    Operation, Origin, Problem, Reading, Repetition, Sign,
};
use hourmark_model::domain::Minute;

/// An incident, divided among the versions that store its fields.
pub struct StoredIncident {
    pub v1: IncidentV1,
    pub v2: IncidentV2,
    pub v4: IncidentV4,
    pub v8: IncidentV8,
    pub v9: IncidentV9,
    pub v10: IncidentV10,
    pub v11: IncidentV11,
}

/// The parts of a [`StoredIncident`] that belong to its finding.
struct StoredFinding {
    v1: FindingV1,
    v2: FindingV2,
    kind: KindV2,
    origin: Option<OriginV4>,
    harm: Option<HarmV9>,
    v8: IncidentV8,
    v10: IncidentV10,
    recovering_since: Option<Minute>,
    from_buckets: bool,
}

impl From<Incident> for StoredIncident {
    fn from(incident: Incident) -> StoredIncident {
        let Incident {
            id,
            opened,
            finding,
            announced_excess,
            closure,
            remedy,
            part_of,
            scope_erased,
            escalations,
            page,
            acknowledged,
            reminder,
            announced_share,
            critical_from,
            earlier_excess,
        } = incident;
        let StoredFinding { v1, v2, kind, origin, v8, harm, v10, recovering_since, from_buckets } = finding.into();
        let (acknowledged, scope) =
            acknowledged.map(|Acknowledgement { by, at, scope }| (AcknowledgementV4 { by, at }, scope.0)).unzip();
        StoredIncident {
            v1: IncidentV1 { id, opened, finding: v1, announced_excess, closure: closure.map(Into::into) },
            v2: IncidentV2 { finding: v2, remedy: remedy.map(Into::into), kind, part_of, scope_erased, escalations },
            v4: IncidentV4 { origin, page, acknowledged, reminder },
            v8,
            v9: IncidentV9 { harm, announced_share, critical_from, acknowledged_scope: scope.unwrap_or_default() },
            v10,
            v11: IncidentV11 { recovering_since, earlier_excess, from_buckets },
        }
    }
}

impl From<StoredIncident> for Incident {
    fn from(StoredIncident { v1, v2, v4, v8, v9, v10, v11 }: StoredIncident) -> Incident {
        let IncidentV11 { recovering_since, earlier_excess, from_buckets } = v11;
        let IncidentV1 { id, opened, finding: finding_v1, announced_excess, closure } = v1;
        let IncidentV2 { finding: finding_v2, remedy, kind, part_of, scope_erased, escalations } = v2;
        let IncidentV4 { origin, page, acknowledged, reminder } = v4;
        let IncidentV9 { harm, announced_share, critical_from, acknowledged_scope } = v9;
        let scope = KeyScope(acknowledged_scope);
        Incident {
            id,
            opened,
            finding: StoredFinding {
                v1: finding_v1,
                v2: finding_v2,
                kind,
                origin,
                v8,
                harm,
                v10,
                recovering_since,
                from_buckets,
            }
            .into(),
            earlier_excess,
            announced_share,
            critical_from,
            announced_excess,
            closure: closure.map(Into::into),
            remedy: remedy.map(Into::into),
            part_of,
            scope_erased,
            escalations,
            page,
            acknowledged: acknowledged.map(|AcknowledgementV4 { by, at }| Acknowledgement { by, at, scope }),
            reminder,
        }
    }
}

impl From<Finding> for StoredFinding {
    fn from(finding: Finding) -> StoredFinding {
        let Finding {
            kind,
            app,
            problem,
            start,
            began_earlier,
            scope,
            criterion,
            excess,
            cause,
            route,
            on_all_routes,
            deploy,
            of_route,
            current,
            usual,
            span_minutes,
            usual_median_ms,
            latest,
            peak,
            origin,
            load,
            harm,
            contrast,
            recovering_since,
            from_buckets,
        } = finding;
        let [scope, cause] = [scope, cause].map(|group| group.map(StoredGroup));
        let deploy = deploy.map(DeployV2::from);
        let is_deploy_rollback = deploy.as_ref().is_some_and(|stored| stored.is_rollback);
        let v1 = FindingV1 {
            app,
            problem,
            start,
            began_earlier,
            scope,
            criterion,
            excess,
            cause,
            route,
            on_all_routes,
            deploy: deploy.map(|stored| stored.deploy),
            of_route,
            current: current.into(),
            usual: usual.map(Into::into),
            span_minutes,
        };
        let [(latest, latest_status), (peak, peak_status)] =
            [latest, peak].map(|reading| reading.map(split_reading).unzip());
        let (origin, origin_v8) = origin.map(split_origin).unzip();
        let v8 = IncidentV8 {
            origin: origin_v8.unwrap_or_default(),
            load: load.map(Into::into),
            latest_status: latest_status.flatten(),
            peak_status: peak_status.flatten(),
        };
        StoredFinding {
            v1,
            v2: FindingV2 { usual_median_ms, latest, peak, is_deploy_rollback },
            kind: kind.into(),
            harm: harm.map(|Harm { reason, floor, is_relapse }| HarmV9 { reason, floor, is_relapse }),
            origin,
            v8,
            v10: IncidentV10 { contrast: contrast.map(|Contrast { share, others_share }| (share, others_share)) },
            recovering_since,
            from_buckets,
        }
    }
}

impl From<StoredFinding> for Finding {
    fn from(
        StoredFinding { v1, v2, kind, origin, v8, harm, v10, recovering_since, from_buckets }: StoredFinding,
    ) -> Finding {
        let FindingV1 {
            app,
            problem,
            start,
            began_earlier,
            scope,
            criterion,
            excess,
            cause,
            route,
            on_all_routes,
            deploy,
            of_route,
            current,
            usual,
            span_minutes,
        } = v1;
        let FindingV2 { usual_median_ms, latest, peak, is_deploy_rollback } = v2;
        let IncidentV8 { origin: origin_v8, load, latest_status, peak_status } = v8;
        let [scope, cause] = [scope, cause].map(|group| group.map(|stored| stored.0));
        Finding {
            kind: live_kind(kind, problem),
            recovering_since,
            from_buckets,
            contrast: v10.contrast.map(|(share, others_share)| Contrast { share, others_share }),
            harm: harm.map(|HarmV9 { reason, floor, is_relapse }| Harm { reason, floor, is_relapse }),
            app,
            problem,
            start,
            began_earlier,
            scope,
            criterion,
            excess,
            cause,
            route,
            on_all_routes,
            deploy: deploy.map(|deploy| DeployV2 { deploy, is_rollback: is_deploy_rollback }.into()),
            of_route,
            current: current.into(),
            usual: usual.map(Into::into),
            span_minutes,
            usual_median_ms,
            latest: latest.map(|reading| join_reading(reading, latest_status)),
            peak: peak.map(|reading| join_reading(reading, peak_status)),
            origin: origin.map(|origin| join_origin(origin, origin_v8)),
            load: load.map(Into::into),
        }
    }
}

impl From<FindingKind> for KindV2 {
    fn from(kind: FindingKind) -> KindV2 {
        match kind {
            // Calls open no incidents, so no version has a place for their target.
            FindingKind::Requests | FindingKind::Calls { target: _ } => KindV2::default(),
            FindingKind::Burn { objective, is_slow } => KindV2 { objective, is_slow_burn: is_slow, notice: None },
            FindingKind::Notice(notice) => {
                KindV2 { objective: None, is_slow_burn: false, notice: Some(StoredNotice(notice)) }
            }
        }
    }
}

fn live_kind(KindV2 { objective, is_slow_burn, notice }: KindV2, problem: Problem) -> FindingKind {
    match notice {
        Some(StoredNotice(notice)) => FindingKind::Notice(notice),
        None if objective.is_some() || is_slow_burn => FindingKind::Burn { objective, is_slow: is_slow_burn },
        // Version 1 has burns too, and marks them only by their problem.
        None => FindingKind::of(problem),
    }
}

impl From<Deploy> for DeployV2 {
    fn from(Deploy { version, first_seen, is_rollback }: Deploy) -> DeployV2 {
        DeployV2 { deploy: DeployV1 { version, first_seen }, is_rollback }
    }
}

impl From<DeployV2> for Deploy {
    fn from(DeployV2 { deploy: DeployV1 { version, first_seen }, is_rollback }: DeployV2) -> Deploy {
        Deploy { version, first_seen, is_rollback }
    }
}

impl From<Closure> for ClosureV1 {
    fn from(Closure { end, closed, ending }: Closure) -> ClosureV1 {
        ClosureV1 { end, closed, ending }
    }
}

impl From<ClosureV1> for Closure {
    fn from(ClosureV1 { end, closed, ending }: ClosureV1) -> Closure {
        Closure { end, closed, ending }
    }
}

impl From<Numbers> for NumbersV1 {
    fn from(Numbers { count, error_rate, p95_ms, p99_ms, rejection_rate }: Numbers) -> NumbersV1 {
        NumbersV1 { count, error_rate, p95_ms, p99_ms, rejection_rate }
    }
}

impl From<NumbersV1> for Numbers {
    fn from(NumbersV1 { count, error_rate, p95_ms, p99_ms, rejection_rate }: NumbersV1) -> Numbers {
        Numbers { count, error_rate, p95_ms, p99_ms, rejection_rate }
    }
}

fn split_reading(reading: Reading) -> (ReadingV2, Option<u16>) {
    let Reading { degree, numbers, span_minutes, median_ms, is_given_up, status, is_stale } = reading;
    (ReadingV2 { degree, numbers: numbers.into(), span_minutes, median_ms, is_given_up, is_stale }, status)
}

fn join_reading(reading: ReadingV2, status: Option<u16>) -> Reading {
    let ReadingV2 { degree, numbers, span_minutes, median_ms, is_given_up, is_stale } = reading;
    Reading { degree, numbers: numbers.into(), span_minutes, median_ms, is_given_up, status, is_stale }
}

fn split_origin(Origin { app, target, via, sign, operation, place, is_shared }: Origin) -> (OriginV4, OriginV8) {
    let has_stopped = sign == Some(Sign::Stopped);
    let operation = operation.map(|Operation { name, sign }| (name, StoredSign(sign)));
    (
        OriginV4 { app, target, via, sign: sign.filter(|_| !has_stopped).map(StoredSign) },
        OriginV8 { has_stopped, operation, place, is_shared },
    )
}

fn join_origin(OriginV4 { app, target, via, sign }: OriginV4, v8: OriginV8) -> Origin {
    let OriginV8 { has_stopped, operation, place, is_shared } = v8;
    let sign = if has_stopped { Some(Sign::Stopped) } else { sign.map(|stored| stored.0) };
    Origin {
        app,
        target,
        via,
        sign,
        operation: operation.map(|(name, StoredSign(sign))| Operation { name, sign }),
        place,
        is_shared,
    }
}

impl From<Load> for LoadV8 {
    fn from(Load { target, callee, factor, sender, repetition, operation }: Load) -> LoadV8 {
        LoadV8 {
            target,
            callee,
            factor,
            sender,
            repetition: repetition.map(|Repetition { now, usual }| (now, usual)),
            operation,
        }
    }
}

impl From<LoadV8> for Load {
    fn from(LoadV8 { target, callee, factor, sender, repetition, operation }: LoadV8) -> Load {
        Load {
            target,
            callee,
            factor,
            sender,
            repetition: repetition.map(|(now, usual)| Repetition { now, usual }),
            operation,
        }
    }
}
