//! Checks who may use the routes, and who may learn that a path or a method does not exist.

use axum::http::Method;
use hourmark_auth::Permission::{Admin, Read, Respond, Write};
use hourmark_backup::protocol::{ADD, BEGIN, COMPLETE, FINISH, METADATA, OPEN, PAGE, UNCHANGED};
use hourmark_server::api::{Access, Purpose, Requirement};

fn access(line: &str) -> Access {
    let (method, path) = line.split_once(' ').unwrap();
    crate::rules().access(&method.parse().unwrap(), path)
}

#[test]
fn only_an_admin_manages_sources_and_each_change_is_audited() {
    assert_eq!(access("GET /v1/cluster/sources").need, Requirement::ForAllApps(Read));
    for (method, path) in [
        (Method::GET, "/v1/sources"),
        (Method::PUT, "/v1/sources/shop"),
        (Method::DELETE, "/v1/sources/shop"),
        (Method::POST, "/v1/sources/shop/pause"),
        (Method::POST, "/v1/sources/shop/resume"),
    ] {
        let access = crate::rules().access(&method, path);
        assert_eq!(access, Access::ADMIN, "{method} {path}");
        assert_eq!(access.is_audited(&method), method != Method::GET, "{method} {path}");
    }
}

#[test]
fn only_an_admin_backs_up_or_restores_and_all_but_the_transfers_are_audited() {
    for path in [OPEN, UNCHANGED, PAGE, METADATA, COMPLETE, BEGIN, ADD, FINISH] {
        let access = access(&format!("POST {path}"));
        assert_eq!(access.need, Requirement::ForAllApps(Admin), "{path}");
        assert_eq!(access.is_audited(&Method::POST), ![UNCHANGED, PAGE, ADD].contains(&path), "{path}");
    }
}

#[test]
fn the_routes_that_the_description_leaves_out_have_their_access() {
    assert_eq!(access("POST /opentelemetry.proto.collector.logs.v1.LogsService/Export"), Access::its_apps(Write));
    assert_eq!(access("HEAD /openapi.json").need, Requirement::AnyKey);
    for line in ["POST /mcp", "POST /api/v1/query", "GET /api/v1/label/app/values"] {
        assert_eq!(access(line), Access::its_apps(Read), "{line}");
    }
}

#[test]
fn an_unknown_path_or_method_needs_an_admin_unless_ordinary_clients_try_it() {
    for (line, expected) in [
        ("GET /nowhere", Access::ADMIN),
        ("PATCH /v1/events", Access::ADMIN),
        ("GET /v1/events/next", Access::ADMIN),
        ("GET /v1/tops", Access::ADMIN),
        ("POST /v1/top", Access::ADMIN),
        ("GET /v1/cluster/other", Access::ADMIN.with(Purpose::Status)),
        ("OPTIONS /readyz", Access::ADMIN.with(Purpose::Status)),
        ("GET /v1/apps/a/sumary", Access::its_apps(Read)),
        ("GET /v1/top/", Access::its_apps(Read)),
        ("POST /api/v1/write", Access::its_apps(Read)),
        ("DELETE /mcp", Access::its_apps(Read)),
        ("DELETE /v1/apps/a/b", Access::its_apps(Admin)),
        ("POST /v1/incidents/7/ack", Access::its_apps(Respond)),
        ("POST /register", Access::new(Requirement::Nothing)),
    ] {
        assert_eq!(access(line), expected, "{line}");
    }
}
