//! The formats of the test. Each is a rule of `grammar.txt`, followed by flags as `hourmark send` has them.

use hourmark_readers::{Layout, Options};

/// These are also read with a large cache: lines with and without labels, in JSON and in columns.
pub const WITH_MANY_SERIES: &[&str] = &[
    "detailed",
    "json --label version=release --label environment=stage --weight-field weight",
    "csv --label version=release --weight-field weight --where method!=POST",
    "nginx",
];

/// The executor must handle most clean lines of these.
pub const FAST: &[&str] = &[
    "native",
    "detailed",
    "detailed --weight-field weight",
    "detailed --exclude /health*",
    "json",
    "json --label version=release --label environment=stage --weight-field weight",
    "json --where level=info --exclude POST /cart/{id} --error-status 4xx",
    "shuffled",
    "spaced --unit us --timezone +05:30",
    "pino",
    "caddy",
    "k6",
    "csv",
    "csv --label version=release --weight-field weight --where method!=POST",
    "quoted",
    "tsv --unit s --timezone Europe/Berlin",
    "jmeter",
    "w3c",
    "nginx",
    "nginx --fixed-app shop --exclude /health*",
    "named --app host",
    "haproxy --timezone Europe/Berlin",
    "envoy",
    "alb",
    "logfmt",
    "logfmt --where level=info",
    r#"nginx --log-format $remote_addr - $remote_user [$time_local] "$request" $status $size "$referer" "$agent" $request_time"#,
    r#"apache --log-format %h %l %u %t "%r" %>s %b "%{Referer}i" "%{User-Agent}i" %D"#,
    "cri-json",
    "cri-nginx",
    "docker-json",
    "docker-nginx",
];

/// These need only the right results. They are rare, or their results depend on the IDs in their paths.
pub const OTHERS: &[&str] = &[
    "json --app path",
    "json --where path=/cart/1*",
    "json --where duration_ms=1* --label instance=path",
    "rivals",
    "long-names --app a-rather-long-name-that-does-not-fit-into-one-vector-of-sixty-four-bytes-2",
    "paths",
    "german --timezone Europe/Berlin",
    "sums",
    "nginx --app path",
    "ltsv",
    "bars --log-format $msec|$request_method|$host|$request_uri|$request_time|$status",
];

pub fn rule(format: &str) -> &str {
    format.split(' ').next().unwrap()
}

/// Detects a new layout in `head`.
pub fn layout(format: &str, head: &[u8]) -> Layout {
    let mut options = Options::default();
    let mut weight_field = None;
    for flag in format.split(" --").skip(1) {
        let (name, value) = flag.split_once(' ').unwrap();
        match name {
            "app" => options.app = Some(value.to_owned()),
            "fixed-app" => options.fixed_app = Some(value.to_owned()),
            "unit" => options.unit = Some(value.parse().unwrap()),
            "timezone" => options.timezone = Some(value.parse().unwrap()),
            "log-format" => options.log_format = Some(value.to_owned()),
            "exclude" => options.exclude.push(value.parse().unwrap()),
            "where" => options.filter = Some(value.parse().unwrap()),
            "label" => options.labels.push(value.parse().unwrap()),
            "error-status" => options.error_statuses = value.parse().unwrap(),
            "weight-field" => weight_field = Some(value),
            _ => panic!("unknown flag --{name}"),
        }
    }
    options.recognise(head, true).unwrap().layout.with_weights(weight_field)
}
