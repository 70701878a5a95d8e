//! `tacho diagnose` on the servers that teams run: real ones, and mocks of Thanos and Mimir.

use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use super::proxy::{Proxy, THANOS_WARNING, add_field};
use super::*;

const NOW: i64 = START + 1_800;

fn server(killed: &[usize]) -> Server {
    let outage = Outage { nodes: killed.to_vec(), during: START + 300..NOW + 1, is_killed: true };
    Server::at(NOW, scraped(START..NOW + 1, 60, &outage))
}

#[test]
#[ignore = "slow"]
fn a_url_works_as_it_is_pasted() {
    let server = server(&[]);
    let address = &server.url["http://".len()..];
    for path in [
        "",
        "/graph?g0.expr=up{a=\"b\"}",
        "/query",
        "/alerts?a=",
        "/classic/graph",
        "/vmui/#/?a",
        "/api/v1/",
    ] {
        assert_healthy(&format!("{address}{path}"), NOW);
    }
    for (pasted, expected) in [
        ("vm:8481/select/0/vmui/", "http://vm:8481/select/0/prometheus"),
        ("https://k/api/v1/services/p/proxy/graph", "https://k/api/v1/services/p/proxy"),
    ] {
        assert_eq!(tacho::access::url(pasted).as_deref(), Ok(expected));
    }
}

#[test]
#[ignore = "slow"]
fn flags_and_keys_combine_in_every_command() {
    let mimir = Proxy::start(server(&[]), |request, response| {
        if !(request.contains("x-scope-orgid: a\n") && request.contains("Basic dTpw")) {
            *response = "HTTP/1.0 401 X\r\n\r\nno org id".to_owned();
        }
    });
    let (folder, address) = (tempfile::tempdir().expect("a folder"), mimir.address);
    assert_unknown(&address.to_string(), "X-Scope-OrgID");
    std::fs::write(folder.path().join("password"), "p\n").expect("the file is written");
    let all = format!(
        "backend = '{address}/graph'\nbackend_user = 'u'\nbackend_password = 'p'\nbackend_headers.X-Scope-OrgID = 'a'"
    );
    let some = format!("--url {address} --user u --header X-Scope-OrgID:a");
    for (keys, flags) in [
        (&*all, ""),
        ("backend_token = 't'", &*format!("{some} --password-file password")),
        ("backend_password = 'p'\nbackend_headers.x-scope-orgid = 'b'", &*some),
        ("", &*format!("{some} --password-file password")),
    ] {
        std::fs::write(folder.path().join("a.toml"), format!("[history]\n{keys}")).expect("a file");
        for command in ["diagnose", "query up", "slowest"] {
            let mut command = tacho(&format!("{command} --config a.toml {flags}"));
            let (output, _, errors) = output(command.current_dir(folder.path()));
            assert!(output.status.success(), "{command:?}: {errors}");
        }
    }
}

#[test]
fn a_rate_limit_is_waited_for_within_the_timeout() {
    let limited = |seconds| {
        let first = OnceLock::new();
        Proxy::start(server(&[]), move |_, response| {
            if first.get_or_init(Instant::now).elapsed().as_secs() < seconds {
                *response = format!("HTTP/1.0 429 X\r\nRetry-After: {seconds}\r\n\r\n");
            }
        })
    };
    let (briefly, long) = (limited(1), limited(3_600));
    assert_healthy(&briefly.address.to_string(), NOW);
    let requests = briefly.requests.lock();
    assert_eq!(requests.iter().filter(|it| it.contains("query=time")).count(), 2);
    assert!(requests.len() <= 20, "{requests:#?}");
    assert_unknown(&long.address.to_string(), "limiting the rate");
}

#[test]
#[ignore = "slow"]
fn a_partial_result_proves_a_fault_but_not_health() {
    for field in [THANOS_WARNING, r#""isPartial":true"#] {
        let [healthy, faulty] = [&[][..], &[3]].map(|killed| {
            Proxy::start(server(killed), move |request, response| {
                add_field(field, request, response)
            })
        });
        assert_unknown(&healthy.address.to_string(), "partial result");
        let (code, result) = diagnose(&faulty.address.to_string());
        assert_eq!((code, faults(&result)), (1, vec!["3 n3 down".to_owned()]), "{result}");
    }
}

#[test]
#[ignore = "slow"]
fn a_server_that_refuses_the_copy_evaluates_what_it_can() {
    let limited = Proxy::start(server(&[3]), |request, response| {
        for (part, error) in
            [("query_range", "too many samples"), ("histogram_count", "unknown func")]
        {
            if request.contains(part) {
                let body = json!({ "status": "error", "errorType": "422", "error": error });
                *response = format!("HTTP/1.0 422 X\r\n\r\n{body}");
            }
        }
    });
    let (_, result) = diagnose(&limited.address.to_string());
    assert_eq!(faults(&result), ["3 n3 down"], "{result}");
    assert!(result["unchecked"].to_string().contains("too many samples"), "{result}");
}

#[test]
#[ignore = "slow"]
fn a_server_that_is_too_slow_for_the_copy_evaluates_the_queries() {
    let timeout = json!({ "status": "error", "errorType": "timeout", "error": "query timed out" });
    for (status, body) in [(503, timeout.to_string()), (504, String::new())] {
        let slow = Proxy::start(server(&[3]), move |request, response| {
            if request.contains("query_range") {
                *response = format!("HTTP/1.0 {status} X\r\n\r\n{body}");
            }
        });
        let (_, result) = diagnose(&slow.address.to_string());
        assert_eq!(faults(&result), ["3 n3 down"], "{result}");
        assert!(result["unchecked"].to_string().contains("cannot be copied"), "{result}");
    }
}

#[test]
fn an_ha_pair_whose_samples_cannot_be_copied_is_refused() {
    // Each of the two values of `label` has all three nodes, which started at these times.
    let without_copy = |label: &str, starts: [f64; 2]| {
        let mut all = Vec::new();
        for (value, start) in ["a", "b"].into_iter().zip(starts) {
            let mut source = scraped(NOW - 120..NOW + 1, 15, &Outage::default());
            for instance in ["n1", "n2", "n3"] {
                let name = ("__name__", "process_start_time_seconds");
                let labels = [name, ("job", "raft"), ("instance", instance)];
                source = source.with(&labels, &[(NOW * 1_000, start)]);
            }
            for series in source.0 {
                let mut series = Arc::unwrap_or_clone(series);
                series.labels = series.labels.with(label, value);
                all.push(Arc::new(series));
            }
        }
        Proxy::start(Server::at(NOW, MemorySource(all)), |request, response| {
            if request.contains("query_range") {
                *response = "HTTP/1.0 504 X\r\n\r\n".to_owned();
            }
        })
    };
    for (label, starts) in
        [("prometheus_replica", [0.0; 2]), ("replica", [0.0; 2]), ("site", [5.0; 2])]
    {
        let pair = without_copy(label, starts);
        let (code, result) = diagnose(&pair.address.to_string());
        assert_eq!(json!([code, result["replicas"]]), json!([2, 0]), "{result}");
        let doubt = result["doubts"][0].as_str().expect("a doubt");
        assert!(doubt.contains(&format!("an HA pair with the label {label:?}")), "{doubt}");
    }
    let clusters = without_copy("cluster", [5.0, 6.0]);
    let (code, result) = diagnose(&clusters.address.to_string());
    assert_eq!(json!([code, result["replicas"]]), json!([0, 6]), "{result}");
}

#[test]
fn late_samples_do_not_prove_health() {
    let server = Server::at(START + 625, scraped(START..START + 601, 5, &Outage::default()));
    assert_unknown(&server.url, "3 replicas are at least 15 s old");
}

#[test]
#[ignore = "needs Prometheus, VictoriaMetrics, Python and zstd"]
fn recorded_faults_have_one_verdict_on_real_servers() {
    let mut command =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/backends/matrix.py"));
    command.args([env!("CARGO_BIN_EXE_tacho"), "--intervals", "60", "--faults"]);
    command.args(["replaced", "dead-follower", "hung-database-of-one", "slow-disk"]);
    command.arg("all-disks-slow"); // Its nodes append about once a second, and have many short pauses.
    let (output, out, errors) = output(command);
    assert!(output.status.success(), "{out}{errors}");
}
