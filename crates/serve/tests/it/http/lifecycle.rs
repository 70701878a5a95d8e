//! Binding and stopping a listener, and stopping its engine.

use crate::http::fixture::Fixture;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Barrier};
use std::thread;
use tachometer::{Engine, Error, Listener};
use test_support::http::client::{Client, get};
use test_support::run_isolated;

#[test]
fn port_in_use_error_gives_advice() {
    let fixture = Fixture::new();
    let address = fixture.address();
    let error = Listener::bind(&fixture.engine, address).unwrap_err();
    assert!(matches!(error, Error::Io { kind: std::io::ErrorKind::AddrInUse, .. }));
    let text = error.to_string();
    for part in [
        &format!("cannot listen on {address}: "),
        "in use",
        &format!("`ss -ltnp 'sport = :{}'`", address.port()),
        "choose another port",
    ] {
        assert!(text.contains(part), "no {part:?} in {text:?}");
    }
    assert_eq!(fixture.scrape().status, 200, "the first listener must keep serving");
}

#[test]
fn invalid_address_error_suggests_a_valid_one() {
    let fixture = Fixture::new();
    // 192.0.2.0/24 is for documentation; no machine has it.
    let text = Listener::bind(&fixture.engine, "192.0.2.1:0").unwrap_err().to_string();
    assert!(text.contains("192.0.2.1:0") && text.contains("127.0.0.1"), "{text}");
    let text = Listener::bind(&fixture.engine, "9464").unwrap_err().to_string();
    assert!(text.contains("\"9464\"") && text.contains("127.0.0.1:9464"), "{text}");
}

#[test]
fn stopping_closes_all_connections_at_once_and_frees_the_port() {
    // Run in a separate process: a child that another test spawns would inherit the listener's
    // socket, and keep it open until the child calls `exec`.
    run_isolated(|| {
        let fixture = Fixture::with_long_timeout();
        let address = fixture.address();
        let mut idle = fixture.connect();
        idle.get("/");
        let mut partial = fixture.connect();
        partial.send("GET /metrics HT");
        let mut silent = fixture.connect();
        fixture.listener.stop();
        fixture.listener.stop();
        assert!(idle.is_closed() && partial.is_closed() && silent.is_closed());
        assert!(TcpStream::connect(address).is_err());
        // The engine keeps running, and the port can be bound again.
        assert!(fixture.engine.is_running());
        let restarted = Listener::bind(&fixture.engine, address).unwrap();
        assert_eq!(get(restarted.local_addr(), "/metrics").status, 200);
        drop(restarted);
        assert!(TcpListener::bind(address).is_ok());
    });
}

#[test]
fn stop_is_safe_from_many_threads_and_from_a_callback() {
    // Run in a separate process: a child that another test spawns would inherit the listener's
    // socket, and keep it open until the child calls `exec`.
    run_isolated(|| {
        let fixture = Fixture::new();
        let address = fixture.address();
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    fixture.listener.stop();
                    assert!(TcpStream::connect(address).is_err(), "stopped when `stop` returns");
                });
            }
        });

        let listener = std::sync::Arc::new(Listener::bind(&fixture.engine, "127.0.0.1:0").unwrap());
        let address = listener.local_addr();
        let weak = std::sync::Arc::downgrade(&listener);
        let stop = move || weak.upgrade().map_or(0.0, |listener| (listener.stop(), 1.0).1);
        fixture.registry.metric("stops", "Stops the listener.").gauge_from(stop).unwrap();
        let mut client = Client::connect(address);
        assert_eq!(client.get("/metrics").value("stops"), Some("1"));
        assert!(client.is_closed());
    });
}

#[test]
fn scrapes_fail_after_the_engine_stops() {
    let Fixture { registry, engine, listener, .. } = Fixture::new();
    let mut client = Client::connect(listener.local_addr());
    assert_eq!(client.get("/metrics").status, 200);
    let assert_scrapes_fail = |client: &mut Client| {
        // A cached response must not be served either.
        for path in ["/metrics", "/metrics?refresh=0"] {
            let response = client.get(path);
            assert_eq!(response.status, 503);
            assert!(
                response.body.contains("engine of this process was stopped"),
                "{}",
                response.body
            );
        }
    };
    engine.stop();
    assert_scrapes_fail(&mut client);
    drop(engine);
    assert_scrapes_fail(&mut client);
    assert_eq!(client.get("/").status, 200, "the listener must keep running");

    // A new engine can start on the same registry, but the old listener does not serve that engine.
    let next = Engine::builder().registry(&registry).start().unwrap();
    assert_scrapes_fail(&mut client);
    let listener = Listener::bind(&next, "127.0.0.1:0").unwrap();
    assert_eq!(get(listener.local_addr(), "/metrics").status, 200);
    next.stop();
    assert!(matches!(Listener::bind(&next, "127.0.0.1:0"), Err(Error::NotRunning(_))));
}

#[test]
fn concurrent_scrapers_get_503_once_the_engine_is_dropped() {
    for _ in 0..20 {
        let Fixture { engine, listener, .. } = Fixture::new();
        let address = listener.local_addr();
        // The barrier waits for the four scrapers and this thread.
        let scraping = Arc::new(Barrier::new(5));
        let scrapers: Vec<_> = (0..4)
            .map(|_| {
                let scraping = scraping.clone();
                thread::spawn(move || {
                    let mut client = Client::connect(address);
                    client.get("/metrics");
                    scraping.wait();
                    while client.get("/metrics").status == 200 {}
                    assert_eq!(client.get("/metrics").status, 503);
                })
            })
            .collect();
        scraping.wait();
        drop(engine);
        for scraper in scrapers {
            scraper.join().unwrap();
        }
    }
}
