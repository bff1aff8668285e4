//! Small requests without any option, whose bodies can repeat.

use super::*;

async fn post(site: &Site, body: &str) -> Result<Receipt, Error> {
    let sent = undeclared(body);
    let plain = Deduplication::ByDistinctiveBody("".into());
    Ok(site.intake.detect_and_submit(RouteKind::Raw, sent, None, None, plain, permit()).await?.0)
}

#[tokio::test(start_paused = true)]
async fn equal_requests_count_once_each_wherever_their_first_attempts_stopped() {
    let body = line(&app_at(1), NOON_MS) + &line(&app_at(4), NOON_MS);
    for (failing, fault) in [1, 4].into_iter().flat_map(|at| [(at, Fault::Garbled), (at, Fault::DiskFull)]) {
        let site = Site::new();
        site.log.partition(failing, |partition| partition.faults.extend([fault; 3]));
        let retried = async || {
            let mut failures = 0;
            while post(&site, &body).await.is_err() {
                failures += 1;
            }
            failures
        };
        let failures = join_all((0..5).map(|_| retried())).await.into_iter().sum::<u32>();
        assert!(failures >= 3, "{failures}");
        assert_eq!(site.times_counted(), [5], "{failing}, {fault:?}");
        assert_eq!(post(&site, &body).await.unwrap().accepted, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_counts_once_if_its_client_gives_up_waiting_and_retries() {
    let (site, body) = (Site::new(), line(&app_at(1), NOON_MS));
    site.log.partition(1, |partition| partition.faults.push_back(Fault::Late(Duration::from_secs(2))));
    assert!(tokio::time::timeout(Duration::from_secs(1), post(&site, &body)).await.is_err());
    let receipt = post(&site, &body).await.unwrap();
    assert_eq!((receipt.accepted, receipt.duplicate), (0, 1));
    assert_eq!((site.times_counted(), site.log.appends()), (vec![1], 2));
}
