//! What a listener without credentials shows to other machines, to proxies and to web pages.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tachometer::query::Settings;
use tachometer::serve::{EndpointAnswer, Responder};
use tachometer::{Engine, Listener, ListenerBuilder, ManualClock, Registry};
use tachometer_engine::diagnostics::{Level, Part};
use tachometer_engine::runtime::EngineExt as _;
use test_support::http::client::{Client, Response};
use test_support::promql::memory::MemorySource;

const PUBLIC: [&str; 5] =
    ["/metrics", "/health", "/health/live", "/health/ready", "/api/v1/slowest"];
const PRIVATE: [&str; 9] = [
    "/",
    "/page/app.js",
    "/stats",
    "/metrics/aggregated",
    "/api/v1/query?query=1",
    "/api/v1/labels",
    "/api/v1/groups",
    "/api/v1/status/runtimeinfo",
    "/own",
];
const BROWSER: &str = "User-Agent: Mozilla/5.0 Firefox/140.0\r\n";
const PROMETHEUS: &str = "User-Agent: Prometheus/3.5.0\r\nAccept-Encoding: gzip\r\n";

fn engine() -> Engine {
    let clock = ManualClock::at(Duration::from_secs(1_700_000_000));
    Engine::builder().registry(&Registry::new()).manual(&clock).start().unwrap()
}

fn builder() -> ListenerBuilder {
    Listener::builder()
        .query(Arc::new(MemorySource::default()), Settings::default())
        .endpoint("/own", |_| Ok(EndpointAnswer::json("7")))
}

/// How much a client can read.
#[derive(Debug, PartialEq)]
enum Reach {
    Nothing,
    Public,
    Everything,
}

/// Requests every route through `status`.
fn reach(status: impl Fn(&str) -> u16) -> Reach {
    match (PUBLIC.map(&status), PRIVATE.map(&status)) {
        (public, private) if public == [403; 5] && private == [403; 9] => Reach::Nothing,
        (public, private) if public == [200; 5] && private == [403; 9] => Reach::Public,
        (public, private) if public == [200; 5] && private == [200; 9] => Reach::Everything,
        statuses => panic!("{statuses:?}"),
    }
}

fn reach_of(responder: &Responder, peer: &str) -> Reach {
    let responder = responder.for_peer(peer.parse().unwrap());
    reach(|path| responder.respond("GET", path, []).status())
}

fn request(address: SocketAddr, path: &str, host: &str, headers: &str) -> Response {
    let mut client = Client::connect(address);
    client.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n"));
    client.read_binary_response().0
}

fn reach_at(address: SocketAddr, host: &str, headers: &str) -> Reach {
    reach(|path| request(address, path, host, headers).status)
}

#[test]
fn another_machine_gets_only_what_scrapers_and_probes_need() {
    let engine = engine();
    let responder = builder().responder(&engine).unwrap();
    for peer in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
        assert_eq!(reach_of(&responder, peer), Reach::Everything, "{peer}");
    }
    for peer in ["192.0.2.7", "2001:db8::7", "::ffff:192.0.2.7"] {
        assert_eq!(reach_of(&responder, peer), Reach::Public, "{peer}");
    }

    let condition = engine.handle().condition(Part::History, "written again");
    condition.raise(Level::Warn, "/srv/orders is full");
    let body = |peer: [u8; 4], path| {
        let answer = responder.for_peer(IpAddr::from(peer)).respond("GET", path, []);
        String::from_utf8(answer.body().to_vec()).unwrap()
    };
    assert!(body([127, 0, 0, 1], "/health").contains("/srv/orders"));
    let summary = body([192, 0, 2, 7], "/health");
    assert!(summary.contains("degraded") && !summary.contains("/srv/orders"), "{summary}");
    assert!(body([192, 0, 2, 7], "/").contains("set `allow`"));
}

#[test]
fn a_client_of_unknown_address_counts_as_another_machine() {
    let engine = engine();
    for (network, expected) in [
        (None, Reach::Public),
        (Some("192.0.2.0/24"), Reach::Public),
        (Some("0.0.0.0/0"), Reach::Everything),
    ] {
        let builder = network.iter().fold(builder(), |it, text| it.allow(text.parse().unwrap()));
        let responder = builder.responder(&engine).unwrap();
        assert_eq!(reach(|path| responder.respond("GET", path, []).status()), expected);
    }
}

#[test]
fn an_allow_list_or_credentials_open_the_rest() {
    let engine = engine();
    let listed = builder().allow("192.0.2.0/24".parse().unwrap()).responder(&engine).unwrap();
    assert_eq!(reach_of(&listed, "192.0.2.7"), Reach::Everything);
    assert_eq!(reach_of(&listed, "198.51.100.7"), Reach::Public);

    let protected = builder().bearer_token("t0ken").responder(&engine).unwrap();
    let protected = protected.for_peer([192, 0, 2, 7].into());
    let headers =
        [("Authorization", "Bearer t0ken"), ("Host", "a.example"), ("Accept-Language", "en")];
    let headers = headers.map(|(name, value)| (name, value.as_bytes()));
    assert_eq!(reach(|path| protected.respond("GET", path, headers).status()), Reach::Everything);
}

#[test]
fn a_browser_gets_nothing_under_a_foreign_name() {
    let engine = engine();
    let named = builder().host("Node1.example.com").host("*.pods.example");
    for builder in [named.clone(), named.allow("127.0.0.1".parse().unwrap())] {
        let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
        let address = listener.local_addr();
        for host in [
            "localhost:9464",
            "localhost.",
            "app.localhost",
            "127.0.0.1:9464",
            "[::ffff:127.0.0.1]:9464",
            "node1",
            "NODE1.example.com.:9464",
            "a.pods.example",
        ] {
            assert_eq!(reach_at(address, host, BROWSER), Reach::Everything, "{host}");
        }
        for host in [
            "rebound.example:9464",
            "localhost.rebound.example",
            "127.0.0.1.rebound.example",
            "xnode1.example.com",
            "xpods.example",
            "example.",
        ] {
            assert_eq!(reach_at(address, host, BROWSER), Reach::Nothing, "{host}");
        }
        // A page can choose its `User-Agent`.
        let disguised = format!("{PROMETHEUS}Accept-Language: en\r\n");
        assert_eq!(reach_at(address, "rebound.example", &disguised), Reach::Nothing);
    }

    let error = builder().host("https://a.example").responder(&engine).unwrap_err();
    assert!(error.to_string().contains("without a scheme or port"), "{error}");
}

#[test]
fn a_sidecar_relays_scrapes_and_probes_but_opens_nothing_else() {
    let engine = engine();
    let service = "orders.shop.svc.cluster.local:9464";
    let relayed = format!("{PROMETHEUS}X-Forwarded-Proto: http\r\n");
    let allowing = builder().allow("127.0.0.0/8".parse().unwrap());
    for (builder, expected) in [(builder(), Reach::Public), (allowing, Reach::Everything)] {
        let listener = builder.bind(&engine, "127.0.0.1:0").unwrap();
        assert_eq!(reach_at(listener.local_addr(), service, PROMETHEUS), expected);
        assert_eq!(reach_at(listener.local_addr(), "10.1.2.3:9464", &relayed), expected);
    }
}

#[test]
fn a_router_trusts_only_the_addresses_that_it_is_told() {
    let engine = engine();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_io().build();
    let runtime = runtime.unwrap();
    let serve = |builder: ListenerBuilder, passes_addresses: bool| {
        let router = builder.router(&engine).unwrap();
        let socket = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = socket.local_addr().unwrap();
        runtime.spawn(async move {
            if passes_addresses {
                axum::serve(socket, router.into_make_service_with_connect_info::<SocketAddr>())
                    .await
            } else {
                axum::serve(socket, router).await
            }
        });
        address
    };
    let allow = |network: &str| builder().allow(network.parse().unwrap());

    let informed = serve(builder(), true);
    assert_eq!(reach_at(informed, "localhost", BROWSER), Reach::Everything);
    assert_eq!(reach_at(informed, "rebound.example", BROWSER), Reach::Nothing);
    let uninformed = serve(builder(), false);
    assert_eq!(reach_at(uninformed, "localhost", ""), Reach::Public);
    let refusal = test_support::http::client::get(uninformed, "/stats").body;
    assert!(refusal.contains("into_make_service_with_connect_info"), "{refusal}");
    assert_eq!(reach_at(serve(allow("10.0.0.0/8"), false), "localhost", ""), Reach::Public);
    assert_eq!(reach_at(serve(allow("0.0.0.0/0"), false), "localhost", ""), Reach::Everything);
}

/// Brings up the loopback interface of this network namespace, and adds `addresses` to it.
#[cfg(target_os = "linux")]
fn add_addresses(addresses: &[[u8; 4]]) {
    use std::os::fd::AsRawFd as _;
    let socket = std::net::UdpSocket::bind("0.0.0.0:0").unwrap();
    let configure = |name: &str, command, set: &dyn Fn(&mut libc::ifreq)| {
        // SAFETY: all zeros are a valid `ifreq`.
        let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
        for (to, from) in request.ifr_name.iter_mut().zip(name.bytes()) {
            *to = from as libc::c_char;
        }
        set(&mut request);
        // SAFETY: both commands only read an `ifreq`.
        assert_eq!(unsafe { libc::ioctl(socket.as_raw_fd(), command as _, &request) }, 0);
    };
    configure("lo", libc::SIOCSIFFLAGS, &|it| it.ifr_ifru.ifru_flags = libc::IFF_UP as _);
    for (index, address) in addresses.iter().enumerate() {
        // In a `sockaddr_in`, the address follows two bytes of port.
        let mut sa_data = [0; 14];
        sa_data[2..6].copy_from_slice(&address.map(|byte| byte as libc::c_char));
        let address = libc::sockaddr { sa_family: libc::AF_INET as _, sa_data };
        configure(&format!("lo:{index}"), libc::SIOCSIFADDR, &|it| it.ifr_ifru.ifru_addr = address);
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs permission to create user namespaces"]
fn a_listener_on_all_interfaces_tells_its_own_address_from_others_and_says_so_once() {
    use std::io::{Read as _, Write as _};
    use test_support::process::{current_test_command, run_isolated_with};
    let test = current_test_command();
    let mut unshare = std::process::Command::new("unshare");
    unshare.arg("-Urn").arg(test.get_program()).args(test.get_args());
    let stderr = run_isolated_with(unshare, || {
        let (own, other) = ([192, 0, 2, 1], [198, 51, 100, 1]);
        add_addresses(&[own, other]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        let reach_from = |source: [u8; 4], listener: &Listener| {
            reach(|path| {
                let socket = tokio::net::TcpSocket::new_v4().unwrap();
                socket.bind((source, 0).into()).unwrap();
                let connect = socket.connect((own, listener.local_addr().port()).into());
                let mut stream = runtime.block_on(connect).unwrap().into_std().unwrap();
                stream.set_nonblocking(false).unwrap();
                stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
                let mut response = Vec::new();
                stream.read_to_end(&mut response).unwrap();
                str::from_utf8(&response[9..12]).unwrap().parse().unwrap()
            })
        };
        let engine = engine();
        let listener = builder().bind(&engine, "0.0.0.0:9464").unwrap();
        assert_eq!(reach_from(own, &listener), Reach::Everything);
        assert_eq!(reach_from(other, &listener), Reach::Public);
        let allowing = builder().allow("198.51.100.0/24".parse().unwrap());
        let allowing = allowing.bind(&engine, "0.0.0.0:0").unwrap();
        assert_eq!(reach_from(other, &allowing), Reach::Everything);
        drop(builder().bearer_token("t0ken").bind(&engine, "0.0.0.0:0").unwrap());
        drop(builder().bind(&engine, "127.0.0.1:0").unwrap());
    });
    let Some(stderr) = stderr else { return };
    let lines = Vec::from_iter(stderr.lines().filter(|line| line.contains("set `allow`")));
    assert!(matches!(lines[..], [line] if line.contains("0.0.0.0:9464")), "{stderr}");
}
