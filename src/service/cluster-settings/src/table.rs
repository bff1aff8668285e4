//! The table of the optional fields of `/v1/settings`, from which the route, its audit text and the command are generated.
//!
//! The retention of hours has no row: each request must have it, and its flags edit one rule at a time.

use crate::amounts::{
    event_period, event_period_text, minute_hours, minute_hours_text, retention_text, size, size_or_off, size_text,
};
use crate::setting::{Kind, Loss, Section, Setting, Unit};
use hourmark_admin_api::parse_retention;

/// All rows, in the order of JSON, the help and the command's output.
pub const SETTINGS: &[&Setting] = &[
    &WINDOW,
    &MINUTE_RETENTION,
    &MINUTE_DISK_MAX,
    &INSTANCE_RETENTION,
    &SPLIT_ENVIRONMENTS,
    &ERROR_MESSAGES,
    &EXEMPLAR_DISK_MAX,
    &CALLS,
    &EVENT_RETENTION,
    &EVENT_DISK_MAX,
    &SEVERITY_BY_HARM,
    &ENVIRONMENTS,
];

/// The parameters of `GET /v1/settings`.
pub const SECTIONS: &[&Section] = &[&MINUTES, &LABELS, &EXEMPLARS, &INCIDENTS, &TIERS];

/// The description of `GET /v1/settings`.
pub const SECTIONS_DESCRIPTION: &str = "\
    `minute_retention` and `minute_disk_max` are included only with `minutes=true`, `instance_retention` \
    and `split_environments`\n\
    only with `labels=true`, and `error_messages`, `exemplar_disk_max`, `calls`, `event_retention` and \
    `event_disk_max` only with\n\
    `exemplars=true`, because older clients reject unknown fields. Likewise, `severity_by_harm` needs \
    `incidents=true`, and\n\
    `environments` needs `environments=true`.";

const MINUTES: Section = Section { parameter: "minutes", description: "Include the settings for minutes" };
const LABELS: Section = Section { parameter: "labels", description: "Include the settings for labels" };
const EXEMPLARS: Section =
    Section { parameter: "exemplars", description: "Include the settings for exemplars, calls and retained events" };
const INCIDENTS: Section = Section { parameter: "incidents", description: "Include the setting for incidents" };
const TIERS: Section = Section { parameter: "environments", description: "Include the tiers of environments" };

const MINUTES_DELETED: &str = "permanently delete the minutes beyond the new limits (their events stay in the hours)";
const EVENTS_DELETED: &str = "permanently delete the retained events beyond the new limits (their statistics stay)";
const INSTANCES_MERGED: &str = "permanently merge the instances beyond the new retention into (other)";
const EXEMPLARS_DELETED: &str = "permanently delete the exemplars beyond the new limit";

const WINDOW: Setting = Setting {
    name: "window",
    section: None,
    description: "The time resolution. With `15m`, hours that get their first event after the change also have \
        15-minute windows.\n\
        If a request omits this field, the resolution stays unchanged.",
    help: "Time resolution for new data. 15m stores 15-minute windows in addition to hours, and uses more disk \
        space. Hours that already have events do not gain 15-minute windows",
    kind: Kind::Window,
    audit_place: 0,
    loss: None,
};

/// How long minutes are kept.
pub const MINUTE_RETENTION: Setting = Setting {
    name: "minute_retention",
    section: Some(&MINUTES),
    description: "How long an hour keeps its minutes after it ends: a whole number of hours or days up to `31d`, or \
        `off`. The\n\
        default is `8d`. If a request omits this field, the value stays unchanged.",
    help: "How long minutes are kept: hours or days up to 31d, or off",
    kind: Kind::Amount {
        unit: Unit::Duration,
        example: "8d",
        format: |all| minute_hours_text(all.minutes.hours),
        parse: |all, text| minute_hours(text).map(|hours| all.minutes.hours = hours),
        audit: ", minute retention",
    },
    audit_place: 1,
    loss: Some(Loss { warning: MINUTES_DELETED, unless_off: None }),
};

const MINUTE_DISK_MAX: Setting = Setting {
    name: "minute_disk_max",
    section: Some(&MINUTES),
    description: "The disk space that minutes may use on each node. When they exceed it, the oldest minutes are \
        deleted, but never\n\
        those of a partition's newest two hours. The default is `2GiB`.\n\
        If a request omits this field, the value stays unchanged.",
    help: "Disk space that minutes may use on each node, such as 500MiB or 2GiB. The newest two hours may \
        exceed it",
    kind: Kind::Amount {
        unit: Unit::Size,
        example: "2GiB",
        format: |all| size_text(all.minutes.bytes_max),
        parse: |all, text| size(text).map(|bytes| all.minutes.bytes_max = bytes),
        audit: " within",
    },
    audit_place: 2,
    loss: Some(Loss { warning: MINUTES_DELETED, unless_off: Some(&MINUTE_RETENTION) }),
};

const INSTANCE_RETENTION: Setting = Setting {
    name: "instance_retention",
    section: Some(&LABELS),
    description: "How long a UTC day keeps the values of the label `instance` after it ends: a whole number of hours \
        or days, or `forever`.\n\
        They are then merged into `(other)`. The default is `90d`. If a request omits this field, the value \
        stays unchanged.",
    help: "How long the values of the label instance are kept before they are merged into (other): hours or \
        days, or forever. A new cluster keeps them for 90d",
    kind: Kind::Amount {
        unit: Unit::Duration,
        example: "90d",
        format: |all| retention_text(all.labels.instance_hours),
        parse: |all, text| parse_retention(text).map(|hours| all.labels.instance_hours = hours),
        audit: ", instance retention",
    },
    audit_place: 3,
    loss: Some(Loss { warning: INSTANCES_MERGED, unless_off: None }),
};

/// Whether the environment is a part of the names of apps.
pub const SPLIT_ENVIRONMENTS: Setting = Setting {
    name: "split_environments",
    section: Some(&LABELS),
    description: "Whether a new event with the label `environment` counts for the app `ENVIRONMENT/APP`. The default \
        is false. An existing Kafka\n\
        source adopts the value with `POST /v1/sources/{name}/resume`. If a request omits this field, the \
        value stays unchanged.",
    help: "Count new events with the label environment for the app ENVIRONMENT/APP. Key scopes, quotas, the \
        limit of apps and retention apply to that name",
    kind: Kind::Switch {
        get: |all| all.labels.split_environments,
        set: |all, is_on| all.labels.split_environments = is_on,
        audit_on: ", environments split",
        audit_off: "",
    },
    audit_place: 4,
    loss: None,
};

/// Whether error messages are stored.
pub const ERROR_MESSAGES: Setting = Setting {
    name: "error_messages",
    section: Some(&EXEMPLARS),
    description: "Whether the error messages of new events are stored. The default is true, but false in a cluster \
        that was upgraded from\n\
        0.2.0. If a request omits this field, the value stays unchanged.",
    help: "Store the error messages of new events, for exemplars. This is on in a new cluster, and off in an \
        upgraded one",
    kind: Kind::Switch {
        get: |all| all.events.error_messages == Some(true),
        set: |all, is_on| all.events.error_messages = Some(is_on),
        audit_on: " with messages",
        audit_off: " without messages",
    },
    audit_place: 6,
    loss: None,
};

/// The disk space for exemplars.
pub const EXEMPLAR_DISK_MAX: Setting = Setting {
    name: "exemplar_disk_max",
    section: Some(&EXEMPLARS),
    description: "The disk space that exemplars may use on each node, or `off`, which deletes all of them. The default \
        is `1GiB`. If a request\n\
        omits this field, the value stays unchanged.",
    help: "Disk space that exemplars may use on each node, such as 1GiB, or off to delete them all. The newest \
        hour may exceed it",
    kind: Kind::Amount {
        unit: Unit::Size,
        example: "1GiB",
        format: |all| size_text(all.events.exemplar_bytes_max),
        parse: |all, text| size_or_off(text).map(|bytes| all.events.exemplar_bytes_max = bytes),
        audit: ", exemplars",
    },
    audit_place: 5,
    loss: Some(Loss { warning: EXEMPLARS_DELETED, unless_off: None }),
};

const CALLS: Setting = Setting {
    name: "calls",
    section: Some(&EXEMPLARS),
    description: "Whether outgoing calls are stored. The default is true in a new cluster, and false in an upgraded \
        one. If a request omits this\n\
        field, the value stays unchanged.",
    help: "Store the outgoing calls of apps. This is on in a new cluster, and off in an upgraded one",
    kind: Kind::Switch {
        get: |all| all.events.calls == Some(true),
        set: |all, is_on| all.events.calls = Some(is_on),
        audit_on: ", calls on",
        audit_off: ", calls off",
    },
    audit_place: 7,
    loss: None,
};

/// How long events are kept whole.
pub const EVENT_RETENTION: Setting = Setting {
    name: "event_retention",
    section: Some(&EXEMPLARS),
    description: "How long events are kept after their arrival, for `GET /v1/events`: a duration up to `31d`, or \
        `off`, which is the default and\n\
        deletes all of them. If a request omits this field, the value stays unchanged.",
    help: "How long new events are kept whole, for `hourmark events`: a duration up to 31d, or off to delete \
        them all. A new cluster keeps none",
    kind: Kind::Amount {
        unit: Unit::Duration,
        example: "24h",
        format: |all| event_period_text(all.events.retention.unwrap_or_default().period),
        parse: |all, text| {
            event_period(text).map(|period| all.events.retention.get_or_insert_default().period = period)
        },
        audit: ", event retention",
    },
    audit_place: 8,
    loss: Some(Loss { warning: EVENTS_DELETED, unless_off: None }),
};

const EVENT_DISK_MAX: Setting = Setting {
    name: "event_disk_max",
    section: Some(&EXEMPLARS),
    description: "The disk space that these events may use on each node. When they exceed it, the oldest are deleted. \
        The default is `4GiB`. If a\n\
        request omits this field, the value stays unchanged.",
    help: "Disk space that these events may use on each node, such as 4GiB",
    kind: Kind::Amount {
        unit: Unit::Size,
        example: "4GiB",
        format: |all| size_text(all.events.retention.unwrap_or_default().bytes_max),
        parse: |all, text| size(text).map(|bytes| all.events.retention.get_or_insert_default().bytes_max = bytes),
        audit: " within",
    },
    audit_place: 9,
    loss: Some(Loss { warning: EVENTS_DELETED, unless_off: Some(&EVENT_RETENTION) }),
};

/// Whether the severity of incidents follows their harm.
pub const SEVERITY_BY_HARM: Setting = Setting {
    name: "severity_by_harm",
    section: Some(&INCIDENTS),
    description: "Whether new incidents are critical by the harm that they do, instead of by their kind. The default \
        is true in a new cluster, and\n\
        false in one that was upgraded from 0.4.0. If a request omits this field, the value stays unchanged.",
    help: "Make new incidents critical by the harm that they do, instead of by their kind. This is on in a new \
        cluster, and off in an upgraded one",
    kind: Kind::Switch {
        get: |all| all.severity_by_harm == Some(true),
        set: |all, is_on| all.severity_by_harm = Some(is_on),
        audit_on: ", severity by harm",
        audit_off: ", severity by kind",
    },
    audit_place: 11,
    loss: None,
};

/// Which environments can page.
pub const ENVIRONMENTS: Setting = Setting {
    name: "environments",
    section: Some(&TIERS),
    description: "Whether the incidents of an environment can page (`production`) or not (`staging`), by the value of \
        the label `environment`. The\n\
        tier of any other environment is guessed from its name. If a request omits this field, the value \
        stays unchanged.",
    help: "Set whether the incidents of an environment can page (production) or not (staging). With auto, its \
        name decides. Repeat for several",
    kind: Kind::Environments,
    audit_place: 10,
    loss: None,
};
