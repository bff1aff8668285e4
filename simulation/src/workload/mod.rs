//! The clients of a run. They know nothing of the faults, and use only the public protocols.

mod actor;
mod annotator;
mod auditor;
mod backup;
mod careless;
mod command;
mod eraser;
mod exporter;
mod forgetter;
mod impatient;
mod importer;
mod janitor;
mod judge;
mod kafka_producer;
mod keyholder;
mod live_apps;
mod loser;
mod managed_source;
mod meter;
mod on_call;
mod operator;
mod otlp;
mod overfill;
mod prober;
mod producer;
mod prometheus_admin;
mod reader;
mod replayer;
mod restore;
mod rude;
mod shared;
mod source_admin;
mod teams;
mod topic_writer;
mod tracer;
mod values;
mod webhook;

use crate::kafka::brokers;
use crate::prometheus;
use actor::Actor;
use futures::FutureExt;
use futures::future::{LocalBoxFuture, join, join_all, pending};
pub use importer::IMPORT_WINDOW;
pub use shared::{Order, Shared};
use std::rc::Rc;

/// Creates all clients of a plan, as one future. It ends when the judge has finished.
///
/// Clients are numbered in the order of their creation, and a client's number seeds its random numbers. Add a new kind of client at the
/// end, so that the others behave as before for each seed.
pub fn clients(shared: &Rc<Shared>) -> LocalBoxFuture<'static, turmoil::Result> {
    let load = shared.plan.load.clone();
    let mut running: Vec<LocalBoxFuture<'static, ()>> = Vec::new();
    let mut number = 0u64;
    let mut actor = |kind: &str| {
        number += 1;
        Actor::new(shared, kind, number)
    };

    // These clients make the load. Exporters and Kafka producers count among the producers of the plan.
    for _ in 0..load.exporters {
        running.push(Box::pin(exporter::run(actor("exporter"))));
    }
    for _ in 0..load.kafka_producers {
        running.push(Box::pin(kafka_producer::run(actor("kafka-producer"))));
    }
    for _ in load.exporters + load.kafka_producers..load.producers {
        running.push(Box::pin(producer::run(actor("producer"))));
    }
    for _ in 0..load.careless {
        running.push(Box::pin(careless::run(actor("careless"))));
    }
    for _ in 0..load.readers {
        running.push(Box::pin(reader::run(actor("reader"))));
    }
    for _ in 0..load.rude {
        running.push(Box::pin(rude::run(actor("rude"))));
    }

    // The judge and the operator outlast the load, so they do not count as running clients.
    let judge = judge::run(actor("judge"));
    let operator = match shared.plan.has_operator() || shared.plan.sets_factor() {
        true => operator::run(actor("operator")).boxed_local(),
        false => pending().boxed_local(),
    };

    // These clients each exercise one feature, if the plan has it.
    if shared.has_eraser() {
        running.push(Box::pin(eraser::run(actor("eraser"))));
    }
    if load.keys {
        running.push(Box::pin(keyholder::run(actor("keyholder"))));
    }
    if load.audits && !shared.may_miss {
        running.push(Box::pin(auditor::run(actor("auditor"))));
    }
    let brokers = if load.source {
        let topic = shared.topic.clone();
        running.push(Box::pin(topic_writer::run(actor("topic-writer"), topic.clone())));
        running.push(Box::pin(source_admin::run(actor("source-admin"), topic.clone())));
        brokers::serve(topic, shared.plan.seed).boxed_local()
    } else {
        pending().boxed_local()
    };
    if load.impatient {
        running.push(Box::pin(impatient::run(actor("impatient"))));
    }
    if let Some(backup) = shared.plan.backup.clone() {
        running.push(Box::pin(backup::run(actor("backup"), backup)));
    }
    if let Some(liveness) = shared.plan.liveness.clone() {
        running.push(Box::pin(prober::run(actor("prober"), liveness)));
    }
    if load.traces {
        running.push(Box::pin(tracer::run(actor("tracer"))));
    }
    if load.annotates {
        running.push(Box::pin(annotator::run(actor("annotator"))));
    }
    if load.replays {
        running.push(Box::pin(replayer::run(actor("replayer"))));
    }
    if load.forgets {
        running.push(Box::pin(forgetter::run(actor("forgetter"))));
    }
    if shared.plan.has_janitor() {
        running.push(Box::pin(janitor::run(actor("janitor"))));
    }
    if load.imports {
        running.push(Box::pin(importer::run((0..IMPORT_WINDOW).map(|_| actor("importer")).collect())));
    }
    if load.meters {
        running.push(Box::pin(meter::run(actor("meter"))));
    }
    let prometheus = if let Some(regions) = shared.regions.clone() {
        running.push(Box::pin(prometheus_admin::run(actor("prometheus-admin"), regions.clone())));
        prometheus::serve(regions, shared.plan.clone()).boxed_local()
    } else {
        pending().boxed_local()
    };
    // Like the tracer, it needs its retries to be recognized by their bodies.
    running.extend(load.traces.then(|| loser::run(actor("loser")).boxed_local()));

    // Run all of them in one task. The operator and the servers never finish, and `biased` fixes the order of polling.
    shared.running.set(running.len() as u64);
    let shared = shared.clone();
    Box::pin(async move {
        let all = running.into_iter().map(|client| async {
            client.await;
            shared.running.update(|running| running - 1);
        });
        tokio::select! {
            biased;
            never = operator => match never {},
            never = brokers => match never {},
            never = prometheus => match never {},
            _ = join(join_all(all), judge) => Ok(()),
        }
    })
}
